/**
 * Reads the manager's credentials for etcd: the CA, a client certificate with its key, and a user with a password.
 *
 * The manager refuses to start if:
 * - an option lacks its counterpart, such as a certificate without its key;
 * - TLS files are used with `http:` endpoints;
 * - a TLS file is not PEM.
 *
 * The files are reread periodically, because Kubernetes updates mounted Secrets while the process runs.
 * If a reread finds them invalid, as in the middle of a rotation, the previous credentials stay in use.
 */

import { aborted, type Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { FollowedFile } from "../../../node/base/files/followed-file.ts";
import { readRequiredFile } from "../../../node/base/files/read-file.ts";
import type { Logger } from "../../../node/base/log.ts";
import { decodeText } from "../../../node/base/text/encoding.ts";

/** The TLS material and the login for etcd. An empty object means plain HTTP without a login. */
export interface EtcdCredentials {
  readonly tls?: {
    /** The CA certificates, in PEM, that verify etcd's certificate. Defaults to the root CAs of Node.js. */
    readonly ca?: Buffer;
    readonly client?: { readonly cert: Buffer; readonly key: Buffer };
  };
  readonly user?: { readonly name: string; readonly password: string };
}

/** The etcd options of `pika manager`. An empty string means that the option is not set. */
export interface EtcdCredentialOptions {
  readonly etcd: readonly string[];
  readonly etcdCaFile: string;
  readonly etcdCertFile: string;
  readonly etcdKeyFile: string;
  readonly etcdUser: string;
  readonly etcdPasswordFile: string;
}

/** How often the files are reread. This is ample, because the old certificate stays valid for days after a renewal. */
const REREAD_MS = 30_000;

/**
 * Reads the credential files that the options name.
 * @throws OperatingError `InvalidOption` for an invalid combination of options, or `CannotRead` for a file that cannot be read.
 */
export function readEtcdCredentials(options: EtcdCredentialOptions): EtcdCredentials {
  const { etcdCaFile, etcdCertFile, etcdKeyFile, etcdUser, etcdPasswordFile } = options;
  needBoth(["--etcd-cert-file", etcdCertFile], ["--etcd-key-file", etcdKeyFile]);
  needBoth(["--etcd-user", etcdUser], ["--etcd-password-file", etcdPasswordFile]);
  for (const endpoint of options.etcd) refuseNoEndpoint(endpoint);
  const isSecure = options.etcd.map((endpoint) => endpoint.startsWith("https://"));
  const hasTls = isSecure.includes(true);
  if (isSecure.includes(false) && (hasTls || etcdCaFile !== "" || etcdCertFile !== "")) {
    const wrong = options.etcd[isSecure.indexOf(false)];
    throw new OperatingError(
      "InvalidOption",
      `--etcd ${wrong}: must begin with https://, because other endpoints do or TLS files are given`,
    );
  }
  const ca = etcdCaFile === "" ? undefined : readPem(etcdCaFile);
  const client = etcdCertFile === "" ? undefined : { cert: readPem(etcdCertFile), key: readPem(etcdKeyFile) };
  return {
    ...(hasTls ? { tls: { ...(ca ? { ca } : {}), ...(client ? { client } : {}) } } : {}),
    ...(etcdUser === ""
      ? {}
      : {
          user: {
            name: etcdUser,
            password: readPassword(etcdPasswordFile),
          },
        }),
  };
}

/** Calls `renewed` whenever the contents of the credential files change, until the signal aborts. */
export async function followEtcdCredentials(
  options: EtcdCredentialOptions,
  deps: {
    readonly clock: Clock;
    readonly logger: Logger;
    readonly signal: AbortSignal;
    readonly renewed: (credentials: EtcdCredentials) => void;
  },
): Promise<void> {
  const files = new FollowedFile(
    {
      read: () => readEtcdCredentials(options),
      onChange: (credentials) => {
        deps.renewed(credentials);
        deps.logger.info({}, "the credentials for etcd were renewed");
      },
      onFault: (error) => deps.logger.warn({ error }, "cannot read the credentials for etcd; keeping the old ones"),
      rereadMs: REREAD_MS,
    },
    deps.clock,
  );
  await files.start();
  await aborted(deps.signal);
  await files.stop();
}

/** Whether `text` has the form `http://host:port` or `https://host:port`. */
export function isEtcdEndpoint(text: string): boolean {
  return /^https?:\/\/([\w.-]+|\[[\da-fA-F:.]+\])(:\d{1,5})?\/?$/.test(text) && URL.canParse(text);
}

function refuseNoEndpoint(endpoint: string): void {
  if (isEtcdEndpoint(endpoint)) return;
  throw new OperatingError("InvalidOption", `--etcd ${endpoint}: must be http://host:port or https://host:port`);
}

function needBoth(...pair: readonly [readonly [string, string], readonly [string, string]]): void {
  const [[firstName, first], [secondName, second]] = pair;
  if ((first === "") === (second === "")) return;
  const [missing, given] = first === "" ? [firstName, secondName] : [secondName, firstName];
  throw new OperatingError("InvalidOption", `${missing} is missing: it is required with ${given}`);
}

function read(file: string): Buffer {
  return readRequiredFile(file, "a credential for etcd");
}

/**
 * Reads the etcd password from a file. A UTF-8 byte-order mark stays part of the password, because the etcd user may have been
 * created from the same file.
 */
function readPassword(file: string): string {
  const bytes = read(file);
  return (bytes.toString("utf8", 0, 3) === "\uFEFF" ? "\uFEFF" : "") + decodeText(bytes, file).replace(/\n$/, "");
}

function readPem(file: string): Buffer {
  const bytes = Buffer.from(decodeText(read(file), file));
  if (!/-----BEGIN [A-Z0-9 ]+-----[\s\S]+-----END/.test(bytes.toString("latin1"))) {
    throw new OperatingError("InvalidOption", `${file} is not PEM: "-----BEGIN …" is missing`);
  }
  return bytes;
}
