/** The servers, settings and data that a seed starts with, and the ACL rights that its users can have. */

import type { Dice } from "../swarm/plan/dice.ts";

export interface Rights {
  /** ACL rules that are applied on top of full rights. */
  readonly rules: string;
  /** The sides of an import for which these rights are sufficient, according to the manual. */
  readonly enoughFor: readonly ("source" | "target")[];
  /** Whether a user with these rights can always detect the writes of other clients. */
  readonly canWatch: boolean;
}

const SOME_INFO = ["server", "replication", "keyspace", "cluster", "persistence"].map((name) => `+info|${name}`);

export const RIGHTS = {
  owner: { rules: "", enoughFor: ["source", "target"], canWatch: true },
  managed: { rules: "-config -psync -sync -debug -monitor", enoughFor: ["source", "target"], canWatch: true },
  "no-tracking": { rules: "-client|tracking -@pubsub", enoughFor: ["target"], canWatch: false },
  harmless: { rules: "-@dangerous +info", enoughFor: [], canWatch: true },
  "no-info": { rules: "-info -config", enoughFor: [], canWatch: false },
  "some-info": { rules: `-config -info ${SOME_INFO.join(" ")}`, enoughFor: [], canWatch: false },
  "some-keys": { rules: "resetkeys ~*[0-7] ~pika-import:*", enoughFor: [], canWatch: false },
  "no-select": { rules: "-select", enoughFor: [], canWatch: false },
  "no-delete": { rules: "-del -unlink", enoughFor: [], canWatch: true },
  reader: { rules: "-@write", enoughFor: [], canWatch: true },
  disabled: { rules: "off", enoughFor: [], canWatch: false },
} as const satisfies Record<string, Rights>;

export type User = keyof typeof RIGHTS;

export interface DataShape {
  readonly keyCount: number;
  readonly valueBytes: number;
  /** The fraction of keys that have a TTL. The TTL ends long after the test. */
  readonly expiringShare: number;
  readonly hasSecondDatabase: boolean;
}

export interface PlaceSetup {
  readonly name: string;
  readonly kind: "redis" | "table";
  /** Options of redis-server, or fields of a PikaTable's spec. */
  readonly settings: Readonly<Record<string, unknown>>;
  /**
   * If set, the server or table has a small memory limit or quota, with this eviction policy.
   * Only imports and restores write to it.
   */
  readonly limit?: string;
  readonly data?: DataShape;
}

export interface Setup {
  /** Whether the seed uses a backup. Such a seed edits the manifests, so it needs its own cluster. */
  readonly hasBackup: boolean;
  readonly places: readonly PlaceSetup[];
}

const SMALL = { keyCount: 40, valueBytes: 20 };
/** A data set that is larger than `SMALL_MAXMEMORY` and `SMALL_QUOTA`. */
const HEAVY = { keyCount: 120, valueBytes: 40_000 };
/** A data set with more keys than an import's largest sample, which has 2,000. */
const MANY = { keyCount: 2200, valueBytes: 20 };

const SETTINGS = {
  redis: [{}, {}, { "notify-keyspace-events": "KA" }, { "hash-max-listpack-entries": 0 }, { hz: 1 }],
  table: [
    { slots: 2 },
    { slots: 4, orderedKeys: true },
    { slots: 2, leaders: "Together", clientRouting: "Standalone" },
    { slots: 1, redisVersion: "7.4" },
    { slots: 2, consistency: "Consistent", replicas: 1 },
    { distribution: "Range", splitKeys: ["m"] },
  ],
};
/** The table settings that work with `keyCount: Approximate`, which rules out ordered keys. */
const UNORDERED = SETTINGS.table.filter((settings) => !("orderedKeys" in settings || "splitKeys" in settings));

/**
 * Draws a seed's servers, tables and data. Most data sets are small, because large ones would take most of a seed's time.
 * Every third seed uses `keyCount: Approximate`.
 */
export function drawSetup(seed: number, dice: Dice): Setup {
  const hasBackup = dice.chance(0.2);
  const limit = dice.maybe({ limit: dice.pick(["noeviction", "allkeys-lru", "volatile-random"]) }, 0.25);
  const isTableLimited = dice.chance(0.5);
  const fill = (...sizes: (typeof SMALL)[]): { data: DataShape } => ({
    data: { ...dice.pick(sizes), expiringShare: dice.pick([0, 0.3, 1]), hasSecondDatabase: dice.chance(0.5) },
  });
  const draw = (name: string, kind: PlaceSetup["kind"], more: Partial<PlaceSetup>): PlaceSetup => ({
    name,
    kind,
    settings: dice.pick<PlaceSetup["settings"]>(SETTINGS[kind]),
    ...more,
  });
  const places = [
    draw("old", "redis", limit.limit ? fill(HEAVY, HEAVY, { ...MANY, valueBytes: 800 }) : fill(SMALL, MANY)),
    draw("other", "redis", limit.limit && !isTableLimited ? limit : dice.maybe(fill(SMALL))),
    draw(`orders-${seed}`, "table", hasBackup ? fill(SMALL, HEAVY) : fill(SMALL)),
    draw(`spare-${seed}`, "table", isTableLimited ? limit : {}),
  ];
  if (seed % 3 !== 1) return { hasBackup, places };
  const names = dice.subset(places.filter((place) => place.kind === "table" && !place.limit).map(({ name }) => name));
  const approximate = (place: PlaceSetup): PlaceSetup => ({
    ...place,
    settings: { ...dice.pick(UNORDERED), keyCount: "Approximate" },
  });
  return { hasBackup, places: places.map((place) => (names.includes(place.name) ? approximate(place) : place)) };
}

export function isApproximate({ settings }: PlaceSetup): boolean {
  return settings.keyCount === "Approximate";
}
