/** The usual opening of a test of the archiver, and an outage of its store. */

import { OperatingError } from "../../../node/base/errors.ts";
import { ArchiverWorld } from "./archiver-world.ts";

/** Writes some data, starts an archiver, and waits until it has archived them. */
export async function startWorld(options?: Parameters<ArchiverWorld["startArchiver"]>[0]) {
  const world = await ArchiverWorld.create();
  await world.write(20);
  const running = world.startArchiver(options);
  await world.archived();
  return { world, running };
}

/** Fails every request to the store, until the returned function is called. */
export function failStore(world: ArchiverWorld): () => void {
  world.store.before = () => {
    throw new OperatingError("StoreUnavailable", "the store answers 503");
  };
  return () => {
    world.store.before = () => undefined;
  };
}
