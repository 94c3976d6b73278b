/** docs/reference/resources.md: every field of every custom resource, read from the CRDs. */

import { customResourceDefinitions } from "../../../operator/api/v1alpha1/custom-resources.ts";
import { GENERATED_NOTE, prose, table } from "./markdown.ts";

interface Schema {
  readonly type?: string;
  readonly format?: string;
  readonly pattern?: string;
  readonly description?: string;
  readonly default?: unknown;
  readonly enum?: readonly unknown[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema;
  readonly items?: Schema;
  readonly "x-kubernetes-validations"?: readonly { readonly message: string }[];
}

interface Definition {
  readonly spec: {
    readonly group: string;
    readonly names: { readonly kind: string; readonly plural: string; readonly shortNames: readonly string[] };
    readonly versions: readonly [{ readonly name: string; readonly schema: { readonly openAPIV3Schema: Schema } }];
  };
}

interface Field {
  readonly path: string;
  readonly schema: Schema;
  readonly isRequired: boolean;
}

/** Fields that occur in several places. Each is described once, in a section of its own. */
const SHARED = ["podTemplate", "conditions"];

export function resourcesText(): string {
  const definitions = customResourceDefinitions() as unknown as readonly Definition[];
  const all = definitions.flatMap((definition) => fieldsOf(rootOf(definition), ""));
  const shared = SHARED.map((name) => {
    const schema = all.find(({ path }) => path.endsWith(`.${name}`))?.schema;
    if (schema === undefined) throw new Error(`no resource has a field ${name}`);
    return `## ${name}\n${specTable(fieldsOf(schema.items ?? schema, ""))}`;
  });
  return `# Resource fields
${GENERATED_NOTE} \`kubectl explain pikacluster.spec\` shows the same descriptions.
A required field is required only if its parent is set.

${[...definitions.map(resourceSection), ...shared].join("\n")}`;
}

function rootOf({ spec }: Definition): Schema {
  return spec.versions[0].schema.openAPIV3Schema;
}

function resourceSection(definition: Definition): string {
  const { group, names, versions } = definition.spec;
  const root = rootOf(definition);
  const fields = fieldsOf(root, "");
  const below = (part: string) => fields.filter(({ path }) => path.startsWith(`${part}.`));
  const rules = [{ path: "", schema: root }, ...fields].flatMap(({ path, schema }) =>
    (schema["x-kubernetes-validations"] ?? []).map(
      ({ message }) => `- ${path.includes(".") ? `\`${path}\`: ` : ""}${prose(message)}\n`,
    ),
  );
  const status = below("status").map((field) => [`\`${field.path}\``, typeOf(field), describe(field)]);
  return `## ${names.kind}
${root.description} API version \`${group}/${versions[0].name}\`, plural \`${names.plural}\`, short name \`${names.shortNames.join("`, `")}\`.

### ${names.kind} spec
${specTable(below("spec"))}
### ${names.kind} validation
The API server refuses an object or an edit that breaks one of these rules, with this message:

${rules.join("")}
### ${names.kind} status
${table(["field", "type", "description"], status)}`;
}

function fieldsOf(parent: Schema, prefix: string): Field[] {
  return Object.entries(parent.properties ?? {}).flatMap(([name, schema]) => {
    const path = `${prefix}${name}`;
    const field = { path, schema, isRequired: parent.required?.includes(name) ?? false };
    if (SHARED.includes(name)) return [field];
    return [field, ...(schema.items ? fieldsOf(schema.items, `${path}[].`) : fieldsOf(schema, `${path}.`))];
  });
}

function specTable(fields: readonly Field[]): string {
  const rows = fields.map((field) => [`\`${field.path}\``, typeOf(field), defaultOf(field), describe(field)]);
  return table(["field", "type", "default", "description"], rows);
}

function typeOf({ path, schema }: Pick<Field, "path" | "schema">): string {
  const shared = SHARED.find((name) => path.endsWith(`.${name}`));
  if (shared) return `[${shared}](#${shared.toLowerCase()})`;
  if (schema.enum) return schema.enum.map((value) => `\`${value}\``).join(", ");
  if (schema.items) return `list of ${typeOf({ path: "", schema: schema.items })}`;
  if (schema.additionalProperties) return `map of ${typeOf({ path: "", schema: schema.additionalProperties })}`;
  if (schema.format === "date-time") return "time";
  // A size admits an integer only to refuse it with a better message.
  const { type = schema.pattern === undefined ? "integer or string" : "string", minimum, maximum } = schema;
  const isBounded = minimum !== undefined && maximum !== undefined && maximum < 2 ** 31 - 1;
  return isBounded ? `${type}, ${minimum} to ${maximum}` : type;
}

function defaultOf({ schema, isRequired }: Field): string {
  if (schema.default === undefined) return isRequired ? "required" : "";
  return `\`${typeof schema.default === "string" && schema.default !== "" ? schema.default : JSON.stringify(schema.default)}\``;
}

function describe({ schema }: Field): string {
  return prose(schema.description ?? "");
}
