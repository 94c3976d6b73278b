/** Replicas that move between nodes, each with its progress. */

import type { MovesView, MoveView } from "../../api/views.ts";
import { ActionButton } from "../actions/buttons.tsx";
import { formatBytes, formatShare } from "../core/format.ts";
import { tableLink } from "../core/route.ts";
import { Card, Prose } from "./elements.tsx";
import { Icon } from "./icon.tsx";
import { NodeLink } from "./node-link.tsx";
import { usePages } from "./pages.tsx";

const STAGES: Readonly<Record<MoveView["stage"], string>> = {
  planned: "Planned",
  copying: "Copying",
  handingOver: "Handing over",
  removing: "Removing the old replica",
};

/** Shows nothing while no move runs or is planned. */
export function Moves({ moves }: { moves: MovesView | null }) {
  const { shown, pager } = usePages(moves?.moves ?? [], 5);
  if (moves === null || shown.length === 0) return null;
  const tools = <ActionButton action={{ kind: moves.running > 0 ? "cancelMoves" : "rebalance" }} isSmall />;
  return (
    <Card title="Moves" note={<Prose text={moves.sentence.replace(/^Moves: /, "")} />} tools={tools}>
      {moves.running > 0 && (
        <div class="total-progress">
          <span class="muted">Whole cluster</span>
          <progress aria-label="All moves" max={100} value={moves.percent} />
          <b>{formatShare(moves.percent / 100)}</b>
        </div>
      )}
      <ul class="rows moves">
        {shown.map((move) => (
          <MoveRow key={`${move.table}/${move.slot}/${move.from}`} move={move} />
        ))}
      </ul>
      {pager}
    </Card>
  );
}

function MoveRow({ move }: { move: MoveView }) {
  const copied = Math.min(1, move.copiedBytes / Math.max(1, move.bytes));
  const share = move.stage === "planned" ? 0 : move.stage === "copying" ? copied : 1;
  const name = `${move.table}/${move.slot}`;
  return (
    <li>
      <a href={tableLink(move.table, { slot: `${move.slot}`, zoom: "9" })}>{name}</a>
      <span class="path">
        <NodeLink name={move.from} /> <Icon name="arrow" />
        <span class="unseen">to</span> {move.to === null ? "removed" : <NodeLink name={move.to} />}
      </span>
      <span class="muted">{STAGES[move.stage]}</span>
      <progress aria-label={`Move of ${name}`} max={100} value={Math.floor(share * 100)} />
      <span class="number muted">
        {move.stage === "copying" && `${formatBytes(Math.min(move.copiedBytes, move.bytes))} of `}
        {formatBytes(move.bytes)}
      </span>
    </li>
  );
}
