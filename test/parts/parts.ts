/** The values of PART for `make test-long`, `make sim` and `make bench`, each with the command that it runs. */

import { REPETITIONS } from "../suites.ts";

export interface Part {
  /** The part's line in the help text: its purpose, and examples of its variables or flags. */
  readonly about: string;
  /** The arguments for `node`. Paths are relative to the repository's root. */
  readonly args: readonly string[];
  /** The Debian packages that the part needs beyond `make test-tools`, written as arguments of install-tools.sh. */
  readonly packages?: readonly string[];
}

const VITEST = "node_modules/vitest/vitest.mjs";

function script(path: string, about: string): Part {
  return { about, args: `test/${path}`.split(" ") };
}

function tests(filters: readonly string[], about: string): Part {
  return { about, args: [VITEST, "run", ...filters.map((filter) => `test/${filter}`)] };
}

function onKubernetes(names: string, about: string): Part {
  const filters = names.split(" ").map((name) => `cluster/${name}.test.ts`);
  return tests(filters, `on a whole Kubernetes: ${about}`);
}

const TEST_LONG: Readonly<Record<string, Part>> = {
  properties: {
    about: "the unit tests with other random cases: TEST_SEED=1234 TEST_BUDGET=20",
    args: [VITEST, "run", "--project=quick", "--project=slow", "--maxWorkers=2"],
  },
  repetitions: {
    about: "the longer tests of features that have a quicker one in CI",
    args: [VITEST, "run", "--maxWorkers=2", ...REPETITIONS],
  },
  coverage: script("nightly/coverage.ts", "the share of each folder's code that the unit tests execute"),
  differential: script(
    "differential/run.ts",
    "random commands beside redis-server: COMMANDS=1000000 FIRST=1 REDIS=7.0|7.4|8 KEY_COUNT=Approximate",
  ),
  "differential-modules": script(
    "differential/modules/run.ts",
    "random JSON and BF commands beside Kvrocks: SEEDS=100",
  ),
  "module-suites": script("module-suites/run.ts", 'the JSON and Bloom tests of clients: ARGS="redis-py redis-om"'),
  apps: {
    ...script("apps/run.ts", 'real clients and frameworks through a failover: ARGS="--consistent celery rq"'),
    packages: ["sidekiq:ruby-sidekiq"],
  },
  programs: script("programs/run.ts", 'ordinary programs beside redis-server: ARGS="--setting 640Mi short"'),
  logins: tests(["programs/logins.test.ts"], "real clients log in with only a password"),
  shapes: script("shapes/run.ts", 'data beyond the cache, through a failover and a scale-out: ARGS="--megabytes 400"'),
  cloud: {
    about: 'real processes on limited volumes and links: ARGS="-t memory" RELEASE=c1f3b936 MEGABYTES=800 SCALE=0.1',
    args: [VITEST, "run", "--maxWorkers=1", "test/cloud/"],
  },
  "ordered-keys": script("swarm/ordered-keys.ts", 'ordered keys beside their model, under faults: ARGS="--minutes 5"'),
  migration: tests(["migration/migration.test.ts"], 'live imports under load and faults: ARGS="-t SWAPDB"'),
  administrator: script("administrator/run.ts", 'imports, restores and promotions with mistakes: ARGS="--count 40"'),
  standby: tests(["standby/standby.test.ts"], 'standbys in a second cluster, under load and faults: ARGS="-t gap"'),
  upgrades: tests(["releases/archived-upgrade.test.ts"], "an upgrade and a rollback with a backup and a standby"),
  "git-install": tests(["packaging/installed-from-git.test.ts"], "the program, installed by npm from a git URL"),
  "stop-orders": tests(["stops/"], "a cluster stops under writers in every order of signals, and is restored"),
  "kill-sweep": {
    about: "kills and power cuts of nodes under writes, and kills of the operator around each of its writes",
    args: [VITEST, "run", "--maxWorkers=3", "test/sweep/"],
  },
  minio: {
    ...tests(["object-stores/"], "backups on a real MinIO, also through Squid"),
    packages: ["/usr/sbin/squid:squid"],
  },
  haproxy: {
    ...tests(["load-balancers/"], "a node stops behind the manual's HAProxy"),
    packages: ["/usr/sbin/haproxy:haproxy"],
  },
  prometheus: tests(["prometheus/"], "the dashboard and the alerts in a real Prometheus, under load and faults"),
  flux: tests(["flux/"], "Flux's engine applies, prunes and waits on a control plane"),
  "kube-install": onKubernetes("install", "installation and everyday use"),
  "kube-first-connection": onKubernetes(
    "first-connection",
    "a team in another namespace connects with only its Secret",
  ),
  "kube-chart": onKubernetes("cluster-chart", "the chart for a cluster, its notes and its helm test"),
  "kube-data": onKubernetes("data", "data outlive updates, deletion and lost volumes"),
  "kube-faults": onKubernetes(
    "certificates client-load external-etcd faults operator-machine outages refusals rollout",
    "outages, refusals, rollouts and CA renewal",
  ),
  "kube-upgrade": onKubernetes(
    "upgrade upgrade-steps",
    "a cluster of 0.5.0 is stopped and upgraded, and one of 0.8.0 rolls forward and back",
  ),
  "kube-backup": onKubernetes("backup", "a restore from S3, and a rebuilt etcd"),
  "kube-standby": onKubernetes("standby", "a standby in another namespace, a planned switch and a disaster"),
  "kube-volumes": onKubernetes("volumes", "volumes get another class and shrink while clients write"),
  "kube-adoption": onKubernetes("adoption", "a deleted namespace comes back from its retained volumes"),
  "kube-automatic": onKubernetes("automatic", "volumes grow, a node is added and a lost machine is replaced"),
  image: { ...tests(["image/"], "the Dockerfile, built without a registry"), packages: ["buildah", "mmdebstrap"] },
  release: {
    ...tests(["packaging/whole-release.test.ts"], "a whole release, published to a registry on loopback and used"),
    packages: ["buildah", "mmdebstrap", "skopeo", "docker-registry", "qemu-aarch64-static:qemu-user-static"],
  },
};

const SIM: Readonly<Record<string, Part>> = {
  cluster: script("sim/cluster/run.ts", "whole clusters under faults: SEEDS=1000 FIRST=1 STORY=consistent|ordered"),
  named: script("sim/cluster/run.ts named", "each story that no seed draws: SEEDS=6"),
  ladder: script("sim/cluster/run.ts ladder", "consistent tables, from no faults to all at once: SEEDS=6"),
  large: script("sim/cluster/large/run.ts", 'a cluster in three zones: NODES=100 CONSISTENT=1 STEPS="steady restart"'),
  standby: script("sim/standby/run.ts", "a standby's replicator under faults: SEEDS=1000 FIRST=1"),
  "engine-mutants": script("sim/engine/find-mutants.ts", "planted bugs in stubs, flushes and expiry: MUTANT=name"),
  "standby-mutants": script("sim/standby/find-mutants.ts", "planted bugs in a standby's code: MUTANT=name"),
};

/** The parts that test/bench/run.ts does not have. */
const BENCH: Readonly<Record<string, Part>> = {
  against: script("bench/against.ts", "the CPU of GET and SET against another checkout: ARGS=CHECKOUT"),
  "cached-collections": script(
    "bench/node/cached-collections.ts",
    "the CPU of cached collections against another checkout: ARGS=CHECKOUT",
  ),
  shapes: script("bench/shapes/run.ts", 'ordinary data beyond memory, beside Kvrocks: ARGS="--shapes feeds,pages"'),
  expiry: script("bench/shapes/expiry.ts", 'sessions that expire on gp3, beside Kvrocks: ARGS="--minutes 10"'),
  "expiry-cpu": script("bench/shapes/expiry-cpu.ts", 'the CPU for a key that expires: ARGS="--cases cold"'),
  overwrites: script("bench/shapes/overwrites.ts", 'SETEX on gp3, also after a restart: ARGS="--keys 1000000"'),
  "shape-copies": script("bench/shapes/copies.ts", 'moves and base copies of those shapes: ARGS="--against COMMIT"'),
  ordered: script("bench/ordered/run.ts", 'ordered keys: ARGS="prefix --keys 1000000"'),
  "pattern-delete": script("bench/ordered/pattern-delete.ts", 'PKPATTERNMATCHDEL beside SCAN: ARGS="--keys 100000"'),
  import: script("bench/import/run.ts", 'import --follow: ARGS="CHECKOUT --keys 100000"'),
  quotas: script("bench/cluster/quotas.ts", "quotas, and the hit rate of eviction"),
  "many-nodes": script("bench/cluster/many-nodes.ts", 'the idle CPU and a failover of real nodes: ARGS="--nodes 24"'),
  operator: script("bench/operator/run.ts", "the operator with 200 and 1,000 clusters"),
  console: script("console/kill-latency.ts", "how soon a killed node appears in the console"),
  screenshots: script("console/manual-pictures.ts", "the pictures of the console in docs/images: OUT=DIR SCALE=0.1"),
};

export const PARTS_BY_TARGET = { "test-long": TEST_LONG, sim: SIM, bench: BENCH };
