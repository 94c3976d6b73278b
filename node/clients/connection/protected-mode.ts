/** Redis's protected mode: a node without a password accepts only loopback connections. */

/** The error that Redis 7.0 sends when protected mode refuses a connection. */
export const PROTECTED_TEXT =
  "DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the " +
  "default user. In this mode connections are only accepted from the loopback interface. If you want to connect " +
  "from external computers to Redis you may adopt one of the following solutions: 1) Just disable protected mode " +
  "sending the command 'CONFIG SET protected-mode no' from the loopback interface by connecting to Redis from the " +
  "same host the server is running, however MAKE SURE Redis is not publicly accessible from internet if you do so. " +
  "Use CONFIG REWRITE to make this change permanent. 2) Alternatively you can just disable the protected mode by " +
  "editing the Redis configuration file, and setting the protected mode option to 'no', and then restarting the " +
  "server. 3) If you started the server manually just for testing, restart it with the '--protected-mode no' " +
  "option. 4) Setup a an authentication password for the default user. NOTE: You only need to do one of the above " +
  "things in order for the server to start accepting connections from the outside.";

export const PROTECTED_REMEDY =
  "give the node a password with --password-file (PIKA_PASSWORD_FILE), " +
  "or let everybody in with --protected-mode false (PIKA_PROTECTED_MODE=false)";

export const PROTECTED_HINT = `refused a remote client in protected mode: ${PROTECTED_REMEDY}`;

/** The error for a remote client of a cluster's table that has neither a password nor `access: Open`. */
export function remoteRefusalText(table: string): string {
  return (
    `DENIED table '${table}' has no password, so protected mode admits only clients on loopback: ` +
    "give the table a password, or declare 'access: Open', or start the node with --protected-mode false"
  );
}
