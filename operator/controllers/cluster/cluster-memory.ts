/**
 * The state that the steps keep about one PikaCluster between reconciles. It is dropped with the cluster.
 * A restarted operator begins with an empty memory, so losing a field may only delay an action or repeat a harmless one.
 */

import { MissingPods } from "../pods/pod-refusals.ts";
import { PauseReporter } from "../status/pause-reporter.ts";
import { ClaimWatch } from "../volumes/claim-watch.ts";
import { VolumeReplacer, type VolumeReplacerDeps } from "../volumes/volume-replacer.ts";
import { type MonitoringDeps, MonitoringReconciler } from "./monitoring-reconciler.ts";

export class ClusterMemory {
  readonly missingPods = new MissingPods();
  readonly claims: ClaimWatch;
  readonly pauses: PauseReporter;
  readonly monitoring: MonitoringReconciler;
  readonly lostVolumes: VolumeReplacer;
  /** The last failure to write the read-only token, and the monotonic time of the next attempt. */
  tokenFault: { readonly message: string; readonly dueMs: number } | undefined;
  /** The monotonic time before which a refused update of the pods' revision labels is not retried. */
  revisionsDueMs = 0;

  constructor(deps: MonitoringDeps & VolumeReplacerDeps) {
    this.claims = new ClaimWatch(deps.clock);
    this.pauses = new PauseReporter(deps.runtime.events);
    this.monitoring = new MonitoringReconciler(deps);
    this.lostVolumes = new VolumeReplacer(deps);
  }
}
