# The steps of .ci/run that are more than one command.

# Prints a free port for the first client port. The next three are free too, and so are the ports of
# the other members. All are below 32,768, where the system's range for outgoing connections begins,
# and above 2,050, because `fetch` blocks some lower ports. Steps that run at the same time pass
# different numbers, from 0 to 4.
free_port() {
  node --input-type=module -e '
    import { createServer } from "node:net";
    const isFree = (port) => new Promise((resolve) => {
      const server = createServer();
      server.once("error", () => resolve(false));
      server.listen({ host: "127.0.0.1", port }, () => server.close(() => resolve(true)));
    });
    const first = 2_060 + Number(process.argv[1]) * 140;
    for (let port = first; port < first + 130; port += 4) {
      const ports = [0, 1, 2, 3, 20_000, 20_001, 30_000, 30_001].map((offset) => port + offset);
      const free = await Promise.all(ports.map(isFree));
      if (free.every(Boolean)) { console.log(port); process.exit(0); }
    }
    process.exit(1);' "$1"
}

# wait_for SECONDS FILE PATTERN PID: waits until the file contains the pattern. Fails after that
# time, or when the process has exited.
wait_for() {
  local i
  for ((i = 0; i < $1 * 5; i++)); do
    if grep -qs "$3" "$2"; then return 0; fi
    kill -0 "$4" 2>/dev/null || break
    sleep 0.2
  done
  echo "no \"$3\" from process $4:"
  tail -n 20 "$2"
  return 1
}

# replay URL EXCLUDED FLAG...: replays etcd's recorded responses. One case is always excluded: it uses
# a lease that etcd 3.4.23 grants without a token, which edgetcd rejects. `own_cases` has the same
# case with a token.
replay() {
  local harness=test/conformance
  node "$harness/run.mjs" --target "$1" --replay "$harness/transcripts/etcd-3.4.23.json" \
    --only "^(?!auth/leases-and-permissions$2)" --accept test/conformance/accepted.json "${@:3}"
}

# conformance INDEX: replays against one endpoint of a new cluster.
conformance() {
  local port log="$scratch/conformance-$1.log" status=0
  port=$(free_port "$1")
  node src/node/bootstrap.mjs start --port "$port" --size 3 --log-level error \
    --data-dir "$scratch/conformance-$1" >"$log" 2>&1 &
  local cluster=$! offsets=(0 20000 30000)
  wait_for 60 "$log" 'is ready' "$cluster"
  replay "http://127.0.0.1:$((port + offsets[$1]))" '' || status=$?
  kill "$cluster"
  wait "$cluster" || true
  return "$status"
}

# Runs the project's own conformance cases against edgetcd and against a real etcd.
own_cases() {
  local port log="$scratch/own-cases.log" status=0
  port=$(free_port 3)
  node src/node/bootstrap.mjs start --port "$port" --size 3 --log-level error \
    --data-dir "$scratch/own-cases" >"$log" 2>&1 &
  local cluster=$! etcd client="http://127.0.0.1:$((port + 2))" peer="http://127.0.0.1:$((port + 3))"
  etcd --data-dir "$scratch/etcd" --listen-client-urls "$client" --advertise-client-urls "$client" \
    --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" \
    --initial-cluster "default=$peer" >"$scratch/etcd.log" 2>&1 &
  etcd=$!
  wait_for 60 "$log" 'is ready' "$cluster"
  wait_for 60 "$scratch/etcd.log" 'ready to serve client requests' "$etcd"
  node test/conformance/run.mjs --target "http://127.0.0.1:$port" --reference "$client" \
    --cases test/conformance/own_cases --accept test/conformance/accepted.json || status=$?
  kill "$cluster" "$etcd"
  wait "$cluster" "$etcd" || true
  return "$status"
}

# Replays against the deployed shape. The case of learners adds a peer by HTTP, which a deployment
# with all members in one Worker rejects; test/doors adds one by its object's name.
conformance_deployed() {
  replay "$1" '|cluster/learner$' --accept test/conformance/accepted_deployed.json
}

# start_dev [COMMAND]: starts a deployment under wrangler dev, writes a key and reads it. Then it
# runs the command with the deployment's URL.
start_dev() {
  local port log="$scratch/dev.log" status=0
  port=$(free_port 4)
  npm run dev -- --port "$port" --inspector-port 0 --persist-to "$scratch/dev" \
    --var ALLOW_NONE_AUTHENTICATION:yes >"$log" 2>&1 &
  local server=$!
  wait_for 60 "$log" 'Ready on' "$server"
  node --input-type=module - "http://127.0.0.1:$port" <<'END' || status=$?
const [url] = process.argv.slice(2);
const call = async (path, body) => {
  const options = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(30_000) };
  const response = await fetch(url + path, options);
  const text = await response.text();
  if (!response.ok) throw new Error(`${path}: ${response.status} ${text}`);
  return JSON.parse(text);
};
await call('/v3/kv/put', { key: 'Y2k=', value: 'eWVz' });
const { kvs } = await call('/v3/kv/range', { key: 'Y2k=' });
if (kvs?.[0]?.value !== 'eWVz') throw new Error(`the get found ${JSON.stringify(kvs)}`);
console.log(`a put and a get through ${url}`);
END
  [ "$status" -eq 0 ] || tail -n 20 "$log"
  [ "$status" -ne 0 ] || [ $# -eq 0 ] || "$1" "http://127.0.0.1:$port" || status=$?
  kill "$server"
  wait "$server" || true
  return "$status"
}

pack() {
  mkdir "$scratch/package"
  npm pack --silent --pack-destination "$scratch/package"
}

# test/build.test.ts limits the sizes of the modules. Here wrangler must keep them apart.
build_deployment() {
  npx wrangler deploy --dry-run --outdir "$scratch/deploy"
  grep -q 'import("./edgetcd-' "$scratch/deploy/worker.js"
}

# The first seeds of each profile.
some_seeds() {
  local profile
  npm run --silent sim -- --seeds 80
  for profile in edge:8 resets:4 deadlines:8 sleep:20; do
    npm run --silent sim -- --profile "${profile%:*}" --seeds "${profile#*:}"
  done
}
