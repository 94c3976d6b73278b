/** The card of a standby table: the point in time up to which it has the source's data, and its lag. */

import type { StandbyView } from "../../api/views.ts";
import { countOf, formatBytes, formatMoment, formatSpan } from "../core/format.ts";
import { Card, Fact } from "../parts/elements.tsx";

export function Standby({ standby }: { standby: StandbyView }) {
  const { state, source, reachedMs, lagSeconds, delaySeconds, promotedMs, copy } = standby;
  return (
    <Card title="Standby" note={state}>
      <div class="card-body">
        {lagSeconds !== null && (
          <p class="reading">
            <b>{formatSpan(lagSeconds * 1000)}</b>
            behind its source
          </p>
        )}
        <dl class="facts">
          <Fact name="Reached">{reachedMs === null ? "no moment known" : formatMoment(reachedMs)}</Fact>
          {promotedMs === null ? (
            <Fact name="Delay">{delaySeconds === 0 ? "none" : formatSpan(delaySeconds * 1000)}</Fact>
          ) : (
            <Fact name="Promoted">{formatMoment(promotedMs)}</Fact>
          )}
          {copy && (
            <Fact name="Copied">{`${copy.doneSlots} of ${countOf(copy.totalSlots, "slot")}, ${formatBytes(copy.copiedBytes)}`}</Fact>
          )}
          {source !== null && <Fact name="Source">{source}</Fact>}
        </dl>
      </div>
    </Card>
  );
}
