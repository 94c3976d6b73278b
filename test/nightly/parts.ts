/** The parts of `make nightly`, in the order in which they run. Each is one call of make. */

/** The settings that differ from one nightly run to the next. */
export interface Draw {
  /** The run's seed, which is also the first of consecutive seeds. */
  readonly seed: number;
  /** Multiplies the counts of seeds and the minutes. */
  readonly length: number;
}

/** Returns the arguments of make for a part: its target and its variables. */
export type Part = (draw: Draw) => readonly string[];

const times = (count: number, { length }: Draw): number => Math.ceil(count * length);

function seeded(call: string, count: number): Part {
  return (draw) => [...call.split(" "), `SEEDS=${times(count, draw)}`, `FIRST=${draw.seed}`];
}

function long(part: string, ...variables: readonly string[]): Part {
  return (draw) => ["test-long", `PART=${part}`, ...variables, `TEST_SEED=${draw.seed}`];
}

function compared(version: string, ...variables: string[]): Part {
  return (draw) =>
    long(
      "differential",
      `REDIS=${version}`,
      ...variables,
      `COMMANDS=${times(50_000, draw)}`,
      `FIRST=${draw.seed}`,
    )(draw);
}

/** The first word of a name is its group: `sim` selects `sim-consistent` too. */
export const PARTS: Readonly<Record<string, Part>> = {
  swarm: seeded("swarm", 10),
  "swarm-ordered": (draw) => long("ordered-keys", `ARGS=--minutes ${times(2, draw)}`)(draw),
  soak: (draw) => ["soak", `MINUTES=${times(30, draw)}`, `TEST_SEED=${draw.seed}`],
  "sim-mixed": seeded("sim", 200),
  "sim-synchronous": seeded("sim STORY=synchronous", 210),
  "sim-consistent": seeded("sim STORY=consistent", 200),
  "sim-receipts": seeded("sim STORY=receipts", 200),
  "sim-ordered": seeded("sim STORY=ordered", 48),
  "sim-warming": seeded("sim STORY=warming", 52),
  "sim-approximate": seeded("sim STORY=approximate", 24),
  "sim-named": seeded("sim PART=named", 10),
  "sim-stubs": seeded("sim STORY=stubs", 60),
  "sim-engine-mutants": () => ["sim", "PART=engine-mutants"],
  "sim-mutants": () => ["sim-mutants"],
  "sim-standby": seeded("sim PART=standby", 2000),
  "sim-standby-mutants": () => ["sim", "PART=standby-mutants"],
  "large-synchronous": (draw) => ["sim", "PART=large", `FIRST=${draw.seed}`],
  "large-consistent": (draw) => ["sim", "PART=large", "CONSISTENT=1", `FIRST=${draw.seed}`],
  "large-processes": () => ["bench", "PART=many-nodes"],
  properties: (draw) => long("properties", `TEST_BUDGET=${draw.length}`)(draw),
  stalls: long("properties", "TEST_STALLS=1"),
  repetitions: () => ["test-long", "PART=repetitions"],
  coverage: () => ["test-long", "PART=coverage"],
  "differential-7.0": compared("7.0"),
  "differential-7.4": compared("7.4"),
  "differential-approximate": compared("7.4", "KEY_COUNT=Approximate"),
  "differential-modules": seeded("test-long PART=differential-modules", 200),
  "kill-sweep": long("kill-sweep"),
  "stop-orders": long("stop-orders"),
  upgrades: long("upgrades"),
  "git-install": long("git-install"),
  migration: long("migration"),
  administrator: (draw) => long("administrator", `ARGS=--count ${times(120, draw)}`)(draw),
  standby: long("standby"),
  minio: long("minio"),
  haproxy: long("haproxy"),
  "kube-first-connection": long("kube-first-connection"),
  "kube-chart": long("kube-chart"),
  "kube-data": long("kube-data"),
  "kube-faults": long("kube-faults"),
  "kube-upgrade": long("kube-upgrade"),
  "kube-backup": long("kube-backup"),
  "kube-standby": long("kube-standby"),
  "kube-volumes": long("kube-volumes"),
  "kube-adoption": long("kube-adoption"),
  "kube-automatic": long("kube-automatic"),
  prometheus: long("prometheus"),
  flux: long("flux"),
  "apps-default": long("apps"),
  "apps-consistent": long("apps", "ARGS=--consistent"),
  // No registry has the specs of node-redis, so those are run by hand.
  "apps-modules": long("module-suites", "ARGS=redis-py redis-om"),
  shapes: long("shapes"),
  cloud: long("cloud"),
  programs: long("programs"),
  logins: long("logins"),
  image: long("image"),
  release: long("release"),
};

/** Returns the parts that these names and groups select, or all parts if there are no names. @throws Error for a name that selects none. */
export function selectParts(wanted: readonly string[]): string[] {
  const names = Object.keys(PARTS);
  const selects = (word: string, name: string) => name === word || name.startsWith(`${word}-`);
  const unknown = wanted.find((word) => !names.some((name) => selects(word, name)));
  if (unknown !== undefined) throw new Error(`PARTS names ${unknown}, but the parts are ${names.join(", ")}`);
  return names.filter((name) => wanted.length === 0 || wanted.some((word) => selects(word, name)));
}
