# A member with etcd's commands, or a proxy. See docs/operation/self-hosting.md.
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
# A new named volume gets the owner of its folder. Files written for etcd often use the last two.
RUN ln -s /opt/edgetcd/dist/cli/edgetcd.js /usr/local/bin/edgetcd \
  && ln -s edgetcd /usr/local/bin/etcdctl \
  && ln -s /opt/edgetcd/bin/* /usr/local/bin/ \
  && install -d -o node -g node -m 0700 /var/lib/edgetcd /etcd-data /var/lib/etcd

# Not ETCD_DATA_DIR and the like, because a member refuses a flag beside its variable.
ENV NODE_ENV=production \
  NPM_CONFIG_UPDATE_NOTIFIER=false \
  EDGETCD_IMAGE_DATA_DIR=/var/lib/edgetcd \
  EDGETCD_IMAGE_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 \
  EDGETCD_IMAGE_LISTEN_PEER_URLS=http://0.0.0.0:2380
USER node
VOLUME /var/lib/edgetcd
EXPOSE 2379 2380
ENTRYPOINT ["edgetcd-entrypoint"]
CMD ["etcd"]
