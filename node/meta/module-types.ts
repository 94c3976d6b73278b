/** JSON documents and Bloom filters, the types that Redis has as modules. */

/** What TYPE replies, and the names in DUMP payloads and RDB files. */
export const JSON_TYPE_NAME = "ReJSON-RL";
export const BLOOM_TYPE_NAME = "MBbloom--";
