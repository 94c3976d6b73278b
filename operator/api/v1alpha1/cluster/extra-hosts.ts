/** The schema of `spec.tls.extraHosts`. */

import { z } from "zod";
import { ATOMIC_LIST } from "../fields.ts";

const LABEL = "[A-Za-z0-9]([-A-Za-z0-9]{0,61}[A-Za-z0-9])?";
/** A host name, an IPv4 address, or the characters of an IPv6 address. The API server checks only this pattern. */
const HOST = new RegExp(`^(([*][.])?${LABEL}([.]${LABEL})*|[0-9A-Fa-f.]*:[0-9A-Fa-f.]*:[0-9A-Fa-f:.]*)$`);
const HOST_FAULT = "must be a host name or an IP address without a port, such as redis.example.com or *.example.com";

export const extraHosts = z
  .array(
    z
      .string()
      .max(253)
      .regex(HOST, HOST_FAULT)
      .refine((host) => !HOST.test(host) || !host.includes(":") || z.ipv6().safeParse(host).success, HOST_FAULT),
  )
  .max(64)
  .meta(ATOMIC_LIST)
  .describe(
    "Other host names and IP addresses by which clients reach the cluster. The operator or cert-manager adds them to the certificate. With secretRef, a missing one causes a warning.",
  );
