/**
 * The console's HTTP routes (console/api/views.ts) and their guards.
 * Invariants: every request from another origin is refused. Without a session, a client can only exchange a token and fetch the
 * page's static files. Those files hold no cluster data.
 */

import { extname } from "node:path";
import { type Context, Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { secureHeaders } from "hono/secure-headers";
import type { ContentfulStatusCode } from "hono/utils/http-status";
import type { ZodType } from "zod";
import { decodeJson, decodeWith } from "../../node/base/decode.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import { escapeControls } from "../../node/base/text/escape-controls.ts";
import { nodeNameSchema, tableNameSchema } from "../../node/meta/schemas.ts";
import { renderCommands } from "../../operator/diagnosis/commands.ts";
import type { Refusal, SessionReply } from "../api/views.ts";
import type { Actions } from "./actions.ts";
import type { ClusterViews } from "./cluster-views.ts";
import { findForeignSign } from "./core/request-guard.ts";
import {
  actionSchema,
  confirmationSchema,
  manifestChangeSchema,
  sessionRequestSchema,
  splitRequestSchema,
} from "./core/requests.ts";
import type { Target } from "./core/snapshot.ts";

/** The size limit of a request body. It fits the largest request, which is a backup that lists every table. */
export const MAX_BODY_BYTES = 320 * 1024;

export interface AppDeps {
  readonly target: Target;
  readonly page: ReadonlyMap<string, string>;
  readonly views: ClusterViews;
  readonly actions: Actions;
  /** Exchanges a token for a new session. Returns undefined if the token is not valid. */
  readonly openSession: (token: string) => string | undefined;
  readonly isSession: (session: string) => boolean;
  /** Prints a line in the console's terminal: an action's outcome, or an internal error. */
  readonly report: (line: string) => void;
}

const SECURITY_HEADERS = secureHeaders({
  contentSecurityPolicy: {
    defaultSrc: ["'none'"],
    scriptSrc: ["'self'"],
    styleSrc: ["'self'"],
    imgSrc: ["'self'"],
    connectSrc: ["'self'"],
    baseUri: ["'none'"],
    formAction: ["'none'"],
    frameAncestors: ["'none'"],
    requireTrustedTypesFor: ["'script'"],
  },
  crossOriginEmbedderPolicy: true,
  // Do not use `no-referrer`. A browser may then send `Origin: null` with the page's own requests,
  // which the console would refuse.
  referrerPolicy: "same-origin",
  strictTransportSecurity: false,
  xFrameOptions: "DENY",
});

const CONTENT_TYPES = new Map([
  [".html", "text/html"],
  [".js", "text/javascript"],
  [".css", "text/css"],
  [".svg", "image/svg+xml"],
]);

const STATUSES = new Map<string, ContentfulStatusCode>([
  ["BadRequest", 400],
  ["NoSession", 401],
  ["BadToken", 401],
  ["Forbidden", 403],
  ["ReadOnly", 403],
  ["NotFound", 404],
  ["PreviewExpired", 409],
  ["PreviewOutdated", 409],
  ["TooLarge", 413],
  ["ManagerUnavailable", 503],
]);

const NEW_LINK = "press Enter in the terminal where the console runs, and open the new link";

export function createApp(deps: AppDeps): Hono {
  const { views, actions, page } = deps;
  const app = new Hono();
  app.onError((error, context) => refuse(error, context, deps));
  app.use(SECURITY_HEADERS, async (context, next) => {
    const { method, path } = context.req;
    context.header("Cache-Control", "no-store");
    const sign = findForeignSign({ method, path, header: (name) => context.req.header(name) });
    if (sign !== undefined) throw new OperatingError("Forbidden", sign);
    await next();
  });
  app.use(bodyLimit({ maxSize: MAX_BODY_BYTES, onError: refuseBody }));
  app.post("/api/session", async (context) => {
    const session = deps.openSession((await readBody(context, sessionRequestSchema)).token);
    if (session === undefined) throw new OperatingError("BadToken", `this link was used or replaced: ${NEW_LINK}`);
    return context.json({ session } satisfies SessionReply);
  });
  app.use("/api/*", async (context, next) => {
    if (!deps.isSession(sessionOf(context))) throw new OperatingError("NoSession", `there is no session: ${NEW_LINK}`);
    await next();
  });
  app.get("/api/overview", async (context) => context.json(await views.overview()));
  app.get("/api/events", async (context) => context.json(await views.events()));
  app.get("/api/tables/:name", async (context) => {
    const name = decodeWith(tableNameSchema, context.req.param("name"));
    if (!name.ok) throw new OperatingError("NotFound", `there is no such table: its name ${name.message}`);
    return context.json(await views.table(name.value));
  });
  app.get("/api/nodes/:name", async (context) => {
    const name = decodeWith(nodeNameSchema, context.req.param("name"));
    if (!name.ok) throw new OperatingError("NotFound", `there is no such node: its name ${name.message}`);
    return context.json(await views.node(name.value));
  });
  app.post("/api/actions/preview", async (context) =>
    context.json(await actions.preview(await readBody(context, actionSchema), sessionOf(context))),
  );
  app.post("/api/actions/confirm", async (context) => {
    const { confirmation } = await readBody(context, confirmationSchema);
    const outcome = await actions
      .confirm(confirmation, sessionOf(context))
      .catch((error: unknown) => {
        // The tab may have been closed meanwhile, so the terminal gets failures too.
        if (error instanceof OperatingError)
          deps.report(escapeControls(`An action has failed: ${renderCommands(error.message, deps.target)}`));
        throw error;
      })
      .finally(() => views.expire());
    deps.report(outcome.message);
    return context.json(outcome);
  });
  app.post("/api/manifest", async (context) =>
    context.json(await actions.writeManifest(await readBody(context, manifestChangeSchema))),
  );
  app.post("/api/split-keys", async (context) =>
    context.json(await views.proposeSplitKeys(await readBody(context, splitRequestSchema))),
  );
  app.all("*", (context) => {
    const { method, path } = context.req;
    const name = path.slice(1) || "index.html";
    const text = method === "GET" || method === "HEAD" ? page.get(name) : undefined;
    if (text === undefined) throw new OperatingError("NotFound", "the console has no such route");
    const type = CONTENT_TYPES.get(extname(name)) ?? "text/plain";
    return context.body(text, 200, { "Content-Type": `${type}; charset=utf-8` });
  });
  return app;
}

function sessionOf(context: Context): string {
  return /^Bearer (\S+)$/.exec(context.req.header("authorization") ?? "")?.[1] ?? "";
}

function refuseBody(): never {
  throw new OperatingError("TooLarge", `a request's body may have at most ${MAX_BODY_BYTES} bytes`);
}

/** Decodes a JSON body. It requires `application/json`, because an HTML form on another site cannot send that content type. */
async function readBody<T>(context: Context, schema: ZodType<T>): Promise<T> {
  if (!/^application\/json\s*(;|$)/i.test(context.req.header("content-type") ?? ""))
    throw new OperatingError("BadRequest", "the body must be sent as application/json");
  const decoded = decodeJson(schema, await context.req.text());
  if (decoded.ok) return decoded.value;
  throw new OperatingError("BadRequest", `${decoded.path || "the body"}: ${decoded.message}`);
}

function refuse(error: Error, context: Context, { target, report }: AppDeps): Response {
  if (!(error instanceof OperatingError)) {
    // Do not report an aborted request. It only means that the tab was closed.
    if (!context.req.raw.signal.aborted) report(`error: ${error.stack ?? messageOf(error)}`);
    const text = "the console has failed: its terminal shows the error";
    return context.json({ code: "Internal", error: text } satisfies Refusal, 500);
  }
  // Give the managers' errors the generic code `Refused`, so that the page does not mistake them for the console's own.
  // For example, a manager's 401 must not log the user out. Only `NotFound` is passed through.
  const isOurs = error.data.status === undefined || error.code === "NotFound";
  const status = isOurs ? STATUSES.get(error.code) : undefined;
  const refusal: Refusal = { code: status ? error.code : "Refused", error: renderCommands(error.message, target) };
  return context.json(refusal, status ?? 409);
}
