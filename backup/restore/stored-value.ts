/** A record of a base copy or of the scratch database, as the commands that create its key in the target. */

import { finishSteps } from "../../node/base/steps.ts";
import { dumpAsRdb } from "../../node/commands/keys/dump-rdb.ts";
import {
  inlineStringOf,
  openStoredKey,
  type PageSource,
  restoreCommandOf,
  type StoredRecord,
  setCommandOf,
  treeBytesOf,
} from "../../node/commands/keys/stored-key.ts";
import { Hash } from "../../node/datatypes/hash.ts";
import { RECORD_HASH, recordEndMs, recordExpireAtMs, recordType } from "../../node/engine/record-format.ts";
import { decodeLibrary } from "../../node/scripts/catalog.ts";
import { itemsOf } from "../../operator/redis/server.ts";
import type { LargeValue, SmallValue } from "./batch-writer.ts";
import { buildInPieces, copyOf } from "./value-pieces.ts";

/** A larger value is written in pieces. The smallest node takes about 4 MiB in one command. */
const WHOLE_BYTES = 1024 * 1024;

export function readValue(stored: StoredRecord, pages: PageSource): SmallValue | LargeValue {
  const { key, value } = stored;
  const expireAtMs = recordExpireAtMs(value, 0);
  const text = inlineStringOf(value);
  if (text) return { key, expireAtMs, command: setCommandOf(stored, text), sizeBytes: key.length + text.length };
  const opened = openStoredKey(stored, pages);
  const endMs = recordEndMs(value, 0);
  if (treeBytesOf(opened.record) > WHOLE_BYTES) return { key, expireAtMs, endMs, build: () => buildInPieces(opened) };
  const payload = finishSteps(dumpAsRdb(opened));
  const command = restoreCommandOf(stored, payload);
  return { key, expireAtMs, endMs, command, sizeBytes: key.length + payload.length };
}

/** The function libraries in a record of the internal database (docs/formats/functions.md). Its only hash holds them. */
export function* readLibraries(stored: StoredRecord, pages: PageSource): Generator<LargeValue> {
  if (recordType(stored.value, 0) !== RECORD_HASH) return;
  const { tx, argv } = openStoredKey(stored, pages);
  const hash = new Hash();
  hash.open(tx, argv, 1);
  for (hash.seek(0); hash.next(); ) {
    const { name, code } = decodeLibrary(copyOf(hash.element).toString("latin1"), copyOf(hash.value));
    yield {
      key: stored.key,
      expireAtMs: 0,
      label: `the function library ${JSON.stringify(name)}`,
      *build() {
        yield ["FUNCTION", "LOAD", "REPLACE", Buffer.from(code, "latin1")];
        return [{ command: ["FUNCTION", "LIST", "LIBRARYNAME", name], isRight: (reply) => itemsOf(reply).length > 0 }];
      },
    };
  }
}
