/** The dialog that proposes split keys to divide a table evenly, as YAML to copy. The nodes sample their keys only on request. */

import { useState } from "preact/hooks";
import type { SplitProposal, SplitRequest } from "../../api/views.ts";
import { Dialog, Field, Snippet, useAnswer } from "../actions/dialog.tsx";
import { countOf, formatWhole } from "../core/format.ts";
import { Notice, Prose, Segments, Share } from "../parts/elements.tsx";
import { usePages } from "../parts/pages.tsx";
import { Bound } from "./ranges.tsx";

const PAGE_SIZE = 8;
const MEASURES = [
  { value: "bytes", label: "Even bytes" },
  { value: "keys", label: "Even keys" },
] as const;

export function ProposalDialog({ request }: { request: SplitRequest }) {
  const [countText, setCountText] = useState(`${request.count}`);
  const [by, setBy] = useState(request.by);
  const [attempt, setAttempt] = useState(0);
  const count = /^\s*\d+\s*$/.test(countText) ? Number(countText) : countText;
  const { reply, isCurrent } = useAnswer<SplitProposal>("/api/split-keys", { ...request, count, by }, attempt);
  const again = (
    <button type="button" class="button" onClick={() => setAttempt(attempt + 1)}>
      Sample again
    </button>
  );
  return (
    <Dialog title={`Split keys for ${request.table}`} closeLabel="Close" button={again}>
      <p class="muted">
        A table keeps its distribution and its ranges. To use these, restore it into a new PikaTable that has them.
      </p>
      <div class="fields proposal-fields">
        <Field label="Ranges" isNumber value={countText} onChange={setCountText} />
        <Segments label="What to even out" value={by} options={MEASURES} onChange={setBy} />
      </div>
      {!isCurrent && <p class="muted">Sampling the keys…</p>}
      {isCurrent && reply?.refusal && (
        <Notice level="error">
          <Prose text={reply.refusal.error} />
        </Notice>
      )}
      {isCurrent && reply && !reply.refusal && <Proposal proposal={reply.value} />}
    </Dialog>
  );
}

function Proposal({ proposal }: { proposal: SplitProposal }) {
  const { ranges, yaml, sampledKeys, totalKeys, notes } = proposal;
  const { shown, pager } = usePages(ranges, PAGE_SIZE);
  return (
    <>
      {notes.map((note) => (
        <Notice key={note} level="info">
          {note}
        </Notice>
      ))}
      {yaml !== null && (
        <>
          <p class="muted">
            Estimated from {formatWhole(sampledKeys)} of {countOf(totalKeys, "key")}.
          </p>
          <div>
            <table class="grid ranges">
              <thead>
                <tr>
                  <th scope="col">From</th>
                  <th scope="col" class="number">
                    Keys
                  </th>
                  <th scope="col" class="number">
                    Size
                  </th>
                </tr>
              </thead>
              <tbody>
                {shown.map(({ firstKey, keyShare, byteShare }) => (
                  <tr key={firstKey}>
                    <Bound text={firstKey} open="the start" />
                    <td class="number">
                      <Share share={keyShare} />
                    </td>
                    <td class="number">
                      <Share share={byteShare} />
                    </td>
                  </tr>
                ))}
              </tbody>
            </table>
            {pager}
          </div>
          <Snippet label="YAML" text={yaml} />
        </>
      )}
    </>
  );
}
