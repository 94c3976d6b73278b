/** Says what a Secret with a certificate for clients holds. Each version of a Secret is parsed once. */

import { messageOf } from "../../node/base/errors.ts";
import { createServerCredentials } from "../../node/base/tls-credentials.ts";
import type { Secret } from "../kube/secret-reader.ts";
import { type ClusterPlace, clientHosts } from "../resources/certificates.ts";
import { textsOf } from "./certificate-reader.ts";
import type { ClientCertificate } from "./core/client-certificate-facts.ts";

export class ClientCertificateReader {
  /** Two clusters may name one Secret, so what depends on the cluster is not kept. */
  readonly #parsed = new WeakMap<Secret, ReturnType<typeof parse>>();

  read(secret: Secret, place: ClusterPlace): ClientCertificate {
    const parsed = this.#parsed.get(secret) ?? parse(secret);
    this.#parsed.set(secret, parsed);
    if (typeof parsed === "string") return { kind: "Bad", fault: parsed };
    const { leaf, validity, texts } = parsed;
    // Clients go by the alternative names alone.
    const host = clientHosts(place).find((name) => leaf.checkHost(name, { subject: "never" }) !== undefined);
    return { kind: "Good", validity, host, texts };
  }
}

/** A text says what is wrong. */
function parse(secret: Secret) {
  const { "tls.crt": cert = "", "tls.key": key = "", "ca.crt": ca = "" } = textsOf(secret);
  if (cert === "" || key === "") return `there is no value for the key ${cert === "" ? "tls.crt" : "tls.key"}`;
  try {
    const { leaf, validity } = createServerCredentials({ cert, key, ca });
    return { leaf, validity, texts: { "tls.crt": cert, "tls.key": key, "ca.crt": ca } };
  } catch (error) {
    return messageOf(error);
  }
}
