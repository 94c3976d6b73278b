/** Records a Kubernetes event on a PikaCluster. */

import type { KubeObject } from "../../kube/core/api-object.ts";
import type { EventSink } from "../../kube/event-recorder.ts";
import { PIKA_CLUSTERS } from "../../resources/kinds.ts";
import type { AnyReason } from "../core/reasons/reported-reason.ts";
import type { StatusEvent } from "../status/core/status-events.ts";

export function recordEvent(
  { runtime, cluster }: { readonly runtime: { readonly events: EventSink }; readonly cluster: KubeObject },
  event: Omit<StatusEvent, "reason"> & { readonly reason: StatusEvent["reason"] | AnyReason },
): void {
  runtime.events.record({ resource: PIKA_CLUSTERS, object: cluster, ...event });
}
