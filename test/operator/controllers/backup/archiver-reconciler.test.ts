/**
 * Tests when the operator may send the list of held backups to the managers.
 * test/kube/operator/backup.test.ts covers the archiver's Deployment.
 */

import { expect, test } from "vitest";
import type { BackupRequest } from "../../../../node/meta/api/backup-api.ts";
import { type ArchiverCall, ensureArchiver } from "../../../../operator/controllers/backup/archiver-reconciler.ts";
import { ObjectStore } from "../../../../operator/kube/object-store.ts";
import { leads, observe } from "../../../support/operator/cluster-observations.ts";

const list = (store: ObjectStore): void => store.beginList({ isRollback: false }).finish("1");

test.each<[string, (store: ObjectStore) => void, object]>([
  ["are not listed yet", () => {}, { declared: [], reason: undefined }],
  ["are listed", list, { declared: [[]], reason: undefined }],
  ["have no CRD", (store) => store.markUndefined(), { declared: [[]], reason: "DefinitionMissing" }],
  [
    "can no longer be listed for lack of permission",
    (store) => {
      list(store);
      store.forbid("no");
    },
    { declared: [], reason: "Forbidden" },
  ],
])(
  "the operator sends the list of held backups to the managers only if it knows all PikaBackups: PikaBackups %s",
  async (_what, prepare, expected) => {
    const backups = new ObjectStore();
    prepare(backups);
    const declared: (readonly BackupRequest[])[] = [];
    const call = {
      runtime: { isLeading: true },
      caches: { backups, children: new Map(), pods: new ObjectStore() },
      connect: () => ({ holdBackups: async (held: readonly BackupRequest[]) => declared.push(held) }),
    };
    const manager = { ...leads(3), backups: { backups: [], isHeldKnown: false } };
    const facts = await ensureArchiver(
      observe({ backup: { url: "s3://bucket" } }, { manager }),
      call as unknown as ArchiverCall,
    );
    expect({ declared, reason: facts?.holdFault?.reason }).toEqual(expected);
  },
);
