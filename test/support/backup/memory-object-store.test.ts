import { describeObjectStore } from "../../backup/store/object-store.contract.ts";
import { MemoryObjectStore } from "./memory-object-store.ts";

describeObjectStore("memory", () => new MemoryObjectStore());
