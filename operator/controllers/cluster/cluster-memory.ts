/**
 * The in-memory state that the reconcile steps keep for one PikaCluster, until that cluster is deleted.
 * An operator restart loses this state. So store here only what is safe to lose: at worst,
 * an action is delayed or harmlessly repeated.
 */

import { ReplayWaits } from "../../manager/restarts/core/replay-wait.ts";
import { HandOverWaits } from "../../manager/restarts/hand-over-waits.ts";
import { MissingPods } from "../pods/missing-pods.ts";
import { PauseReporter } from "../status/pause-reporter.ts";
import { ClaimWatch } from "../volumes/claim-watch.ts";
import { VolumeReplacer, type VolumeReplacerDeps } from "../volumes/volume-replacer.ts";
import { type MonitoringDeps, MonitoringReconciler } from "./monitoring-reconciler.ts";

export class ClusterMemory {
  /** The UID of the PikaCluster. */
  readonly uid: string | undefined;
  readonly missingPods: MissingPods;
  readonly replayWaits = new ReplayWaits();
  readonly handOverWaits: HandOverWaits;
  readonly claims: ClaimWatch;
  readonly pauses: PauseReporter;
  readonly monitoring: MonitoringReconciler;
  readonly lostVolumes: VolumeReplacer;
  /** The last failure to write the read-only token, and the monotonic time of the next attempt. */
  tokenFault: { readonly message: string; readonly dueMs: number } | undefined;
  /** The monotonic time before which a refused update of the pods' revision labels is not retried. */
  revisionsDueMs = 0;

  constructor(uid: string | undefined, deps: MonitoringDeps & VolumeReplacerDeps) {
    this.uid = uid;
    this.missingPods = new MissingPods(deps.clock);
    this.handOverWaits = new HandOverWaits(deps.clock);
    this.claims = new ClaimWatch(deps.clock);
    this.pauses = new PauseReporter(deps.runtime.events);
    this.monitoring = new MonitoringReconciler(deps);
    this.lostVolumes = new VolumeReplacer(deps);
  }
}
