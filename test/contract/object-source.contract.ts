/** Contract tests for the list and watch behaviour of the Kubernetes API server that a reflector relies on. */

import { describe, expect, test } from "vitest";
import { isOlderVersion } from "../../operator/kube/core/api-object.ts";
import type { ObjectEvent, ObjectSource } from "../../operator/kube/object-source.ts";

export interface ObjectSourcePlace {
  readonly source: ObjectSource;
  /** Whether the server supports streamed lists, that is, a watch that begins with the existing objects. */
  readonly canStream: boolean;
  put(name: string): Promise<void> | void;
  remove(name: string): Promise<void> | void;
}

export function testObjectSource(what: string, place: () => Promise<ObjectSourcePlace>): void {
  const { signal } = new AbortController();
  const query = { timeoutSeconds: 300, isInitialList: false, signal };
  const nameOf = ({ object }: Pick<ObjectEvent, "object">) => object.metadata.name;

  /** Watches from `resourceVersion`, and returns the first `count` events that are not bookmarks. */
  async function read(source: ObjectSource, resourceVersion: string, count: number): Promise<ObjectEvent[]> {
    const events = await source.watch({ ...query, resourceVersion });
    const found: ObjectEvent[] = [];
    for await (const event of events) {
      if (event.type !== "BOOKMARK") found.push(event);
      if (found.length === count) break;
    }
    events.close();
    return found;
  }

  describe(what, () => {
    test("the pages of a list form one snapshot, even if an object is deleted between pages", async () => {
      const { source, put, remove } = await place();
      for (const name of ["a", "b", "c", "d", "e"]) await put(name);
      const names: (string | undefined)[] = [];
      let page = await source.list({ limit: 2, continueToken: "", signal });
      const { resourceVersion } = page;
      for (;;) {
        names.push(...page.items.map((object) => nameOf({ object })));
        expect(page.resourceVersion).toBe(resourceVersion);
        if (page.continueToken === "") break;
        await remove("e");
        page = await source.list({ limit: 2, continueToken: page.continueToken, signal });
      }
      expect(names).toEqual(["a", "b", "c", "d", "e"]);
      const after = await source.list({ limit: undefined, continueToken: "", signal });
      expect(after.items.map((object) => nameOf({ object }))).toEqual(["a", "b", "c", "d"]);
      expect(isOlderVersion(resourceVersion, after.resourceVersion)).toBe(true);
    });

    test("a watch delivers the events after its resourceVersion, in order and with increasing versions", async () => {
      const { source, put, remove } = await place();
      await put("a");
      const { resourceVersion } = await source.list({ limit: undefined, continueToken: "", signal });
      await put("a");
      await put("b");
      await remove("a");
      const events = await read(source, resourceVersion, 3);
      expect(events.map((event) => [event.type, nameOf(event)])).toEqual([
        ["MODIFIED", "a"],
        ["ADDED", "b"],
        ["DELETED", "a"],
      ]);
      const versions = [resourceVersion, ...events.map(({ object }) => object.metadata.resourceVersion)];
      for (const [at, version] of versions.entries()) {
        if (at > 0) expect(isOlderVersion(versions[at - 1], version)).toBe(true);
      }
      const [, second] = await read(source, events[0]?.object.metadata.resourceVersion ?? "", 2);
      expect(second?.type).toBe("DELETED");
    });

    test("a streamed list sends the existing objects, then a bookmark that ends the list, then later changes", async ({
      skip,
    }) => {
      const { source, put, remove, canStream } = await place();
      skip(!canStream, "this server does not stream lists");
      for (const name of ["a", "b", "c"]) await put(name);
      await remove("b");
      const before = await source.list({ limit: undefined, continueToken: "", signal });
      const events = await source.watch({ ...query, resourceVersion: "", isInitialList: true });
      const listed: ObjectEvent[] = [];
      const later: ObjectEvent[] = [];
      let end: ObjectEvent | undefined;
      for await (const event of events) {
        if (end !== undefined) {
          if (event.type !== "BOOKMARK") later.push(event);
          if (later.length === 2) break;
        } else if (event.object.metadata.annotations?.["k8s.io/initial-events-end"] === "true") {
          end = event;
          await put("d");
          await remove("a");
        } else listed.push(event);
      }
      events.close();
      expect(listed.map(({ type }) => type)).toEqual(["ADDED", "ADDED"]);
      expect(listed.map(nameOf).toSorted()).toEqual(["a", "c"]);
      expect(end?.type).toBe("BOOKMARK");
      const version = end?.object.metadata.resourceVersion;
      expect(isOlderVersion(version, before.resourceVersion)).toBe(false);
      for (const { object } of listed) expect(isOlderVersion(version, object.metadata.resourceVersion)).toBe(false);
      expect(later.map((event) => [event.type, nameOf(event)])).toEqual([
        ["ADDED", "d"],
        ["DELETED", "a"],
      ]);
      for (const { object } of later) expect(isOlderVersion(version, object.metadata.resourceVersion)).toBe(true);
    });

    test("a recreated object has a new UID", async () => {
      const { source, put, remove } = await place();
      await put("a");
      const { items, resourceVersion } = await source.list({ limit: undefined, continueToken: "", signal });
      await remove("a");
      await put("a");
      const [deleted, added] = await read(source, resourceVersion, 2);
      expect(deleted?.object.metadata.uid).toBe(items[0]?.metadata.uid);
      expect(added?.object.metadata.uid).not.toBe(items[0]?.metadata.uid);
    });
  });
}
