/** A node's role in one consensus group. Every change passes through `leaderless`, so a role has ended before the next one begins. */

import type { Campaign } from "./campaign.ts";
import type { ElectedLeader } from "./elected-topology.ts";
import type { LedGroup } from "./led-group.ts";

export type Role =
  | { readonly kind: "leaderless" }
  | { readonly kind: "follower"; readonly leader: ElectedLeader }
  | { readonly kind: "candidate"; readonly campaign: Campaign }
  | { readonly kind: "leader"; readonly led: LedGroup };

export const LEADERLESS: Role = { kind: "leaderless" };
