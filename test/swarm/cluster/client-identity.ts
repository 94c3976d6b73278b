/** The certificate that the swarm's TLS clients present. Nodes ask for it only while the fault `roll` sets `tls.clientCertificates`. */

import { TestCa } from "../../support/network/certificates.ts";
import { secret } from "../plan/setup.ts";

const authority = await TestCa.create("swarm clients");

export const CLIENT_IDENTITY = await authority.issue("client");
export const CLIENT_CA_REF = { name: "client-ca", key: "ca.crt" };
export const CLIENT_CA_SECRET = secret(CLIENT_CA_REF.name, { [CLIENT_CA_REF.key]: authority.ca });
