# A member, or a proxy: docker-compose.yml says which. See docs/operation/self-hosting.md.
FROM node:24-bookworm-slim AS build

WORKDIR /build
# The dependencies are a layer of their own: they change less often than the code.
COPY package.json package-lock.json ./
RUN npm ci --include=dev --no-audit --no-fund
COPY . .
RUN node src/build/build.mjs && node src/build/image.mjs /image

# Only the built package and workerd, without the sources and the development tools.
FROM node:24-bookworm-slim

# workerd verifies HTTPS peers by the system's certificates, and the slim image has none.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates \
  && rm -rf /var/lib/apt/lists/*

WORKDIR /opt/edgetcd
COPY --from=build /image .
RUN ln -s /opt/edgetcd/dist/cli/edgetcd.js /usr/local/bin/edgetcd \
  && install -d -o node -g node -m 0700 /var/lib/edgetcd

ENV NODE_ENV=production \
  NPM_CONFIG_UPDATE_NOTIFIER=false \
  ETCD_DATA_DIR=/var/lib/edgetcd \
  ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 \
  ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380
USER node
VOLUME /var/lib/edgetcd
EXPOSE 2379 2380
CMD ["npm", "run", "member"]
