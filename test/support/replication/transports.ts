/** What links between nodes run over, for suites that must pass on each of them. */

import { fixedTls, type TlsSource } from "../../../node/base/tls/credentials.ts";
import { TestCa } from "../network/certificates.ts";

const authority = await TestCa.create("authority");

export const TRANSPORTS: readonly (readonly [string, TlsSource | undefined])[] = [
  ["plain TCP", undefined],
  ["TLS", fixedTls(await authority.identity("node"))],
];
