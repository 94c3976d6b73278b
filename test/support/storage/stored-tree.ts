/** Holds a tree's descriptor between transactions, as a record would. Each call of `run` is one transaction on the tree. */

import { DESCRIPTOR_BYTES, type TreePages } from "../../../node/engine/trees/tree-pages.ts";
import { MapTransaction } from "./map-transaction.ts";

export class StoredTree<Tree extends TreePages> {
  readonly tx: MapTransaction;
  /** The tree handle, which `run` opens for each transaction. Between runs, it reflects the last descriptor that was written. */
  readonly tree: Tree;
  #descriptor = Buffer.alloc(DESCRIPTOR_BYTES);

  constructor(handle: Tree, missEverything: boolean) {
    this.tree = handle;
    this.tx = new MapTransaction({ missEverything });
    this.tx.runToEnd((tx) => {
      handle.create(tx);
      handle.writeDescriptor(this.#descriptor, 0);
    });
  }

  run<T>(body: (tree: Tree) => T): T {
    let after = this.#descriptor;
    const result = this.tx.runToEnd((tx) => {
      this.tree.open(tx, this.#descriptor, 0);
      const value = body(this.tree);
      after = Buffer.from(this.#descriptor);
      if (this.tree.isChanged) this.tree.writeDescriptor(after, 0);
      return value;
    });
    this.#descriptor = after;
    return result;
  }
}
