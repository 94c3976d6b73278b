/**
 * A gRPC interceptor that authenticates an etcd client's calls. It fetches an auth token before the first call, and a new token
 * after etcd has rejected the old one.
 */

import { InterceptingCall, type Interceptor, type InterceptorOptions, Metadata, status } from "@grpc/grpc-js";
import { messageOf } from "../../../node/base/errors.ts";

const LOGIN_PATH = "/etcdserverpb.Auth/Authenticate";

/**
 * Creates a gRPC interceptor that adds etcd's auth token to each call.
 * @param authenticate fetches a token from etcd. That call may itself pass through the interceptor.
 * @param isUnreachable whether an error of `authenticate` means that the etcd member did not answer.
 */
export function createLogin(
  authenticate: () => Promise<string>,
  isUnreachable: (error: unknown) => boolean,
): Interceptor {
  let token: Promise<string> | undefined;
  const currentToken = (): Promise<string> => {
    if (token !== undefined) return token;
    const asked = authenticate();
    token = asked;
    asked.catch(() => {
      if (token === asked) token = undefined;
    });
    return asked;
  };
  return (options: InterceptorOptions, next) => {
    if (options.method_definition.path === LOGIN_PATH) return new InterceptingCall(next(options));
    return new InterceptingCall(next(options), {
      start: (metadata, listener, start) => {
        const used = currentToken();
        used.then(
          (value) => {
            metadata.set("token", value);
            start(metadata, {
              onReceiveStatus: (received, pass) => {
                if (token === used && /invalid auth token/i.test(received.details)) token = undefined;
                pass(received);
              },
            });
          },
          (error: unknown) => {
            const code = isUnreachable(error) ? status.UNAVAILABLE : status.UNKNOWN;
            listener.onReceiveStatus({ code, details: messageOf(error), metadata: new Metadata() });
          },
        );
      },
    });
  };
}
