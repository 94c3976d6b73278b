/** Generates docs/reference/resources.md from the CRDs. The page lists every field of every custom resource. */

import { isDeepStrictEqual } from "node:util";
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
const SHARED = ["podTemplate", "scratch", "conditions", "reported"];
/** A repeated description of at least this many characters is replaced by a reference to the first field that has it. */
const LONG_DESCRIPTION = 60;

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
The type \`{name}\` refers to an object in the same namespace, and \`{name, key}\` to one key of a Secret there. Both parts are required.
When the API server refuses an object, its message has the remedy.

${[...definitions.map((one) => resourceSection(one, all)), validationSection(all), ...shared].join("\n")}`;
}

function rootOf({ spec }: Definition): Schema {
  return spec.versions[0].schema.openAPIV3Schema;
}

function resourceSection(definition: Definition, all: readonly Field[]): string {
  const { group, names, versions } = definition.spec;
  const root = rootOf(definition);
  const fields = withoutRepeats(fieldsOf(root, ""), all);
  const below = (part: string) => fields.filter(({ path }) => path.startsWith(`${part}.`));
  const rules = [root, ...Object.values(root.properties ?? {})]
    .flatMap(rulesOf)
    .map((rule) => `- ${withoutRemedy(rule)}\n`);
  const status = below("status").map((field) => [`\`${field.path}\``, typeOf(field), describe(field)]);
  return `## ${names.kind}
${root.description} API version \`${group}/${versions[0].name}\`, plural \`${names.plural}\`, short name \`${names.shortNames.join("`, `")}\`.

### ${names.kind} spec
${specTable(below("spec"))}
### ${names.kind} validation
The API server refuses an object or an edit that breaks a [rule of a field](#validation-of-fields), or one of these:

${rules.join("")}
### ${names.kind} status
${table(["field", "type", "description"], status)}`;
}

/** A message of the API server has the form "rule: remedy". A further sentence names an exception, and stays. */
function withoutRemedy(message: string): string {
  return message.replace(/: .*?(?=\. |$)/, "");
}

/** The remedy of a field's rule often explains the rule, so only the advice to remove the field is left out. */
function withoutRemoval(message: string): string {
  return message.replace(/: remove (?:it|one)\b.*/, "");
}

function rulesOf(schema: Schema): string[] {
  return (schema["x-kubernetes-validations"] ?? []).map(({ message }) => prose(message));
}

/** Returns the section on validation rules. Each rule appears once, under the list of all fields that have it. */
function validationSection(all: readonly Field[]): string {
  const fields = all
    .flatMap((field) =>
      SHARED.some((name) => field.path.endsWith(`.${name}`))
        ? [field, ...fieldsOf(field.schema, `${field.path}.`)]
        : [field],
    )
    .filter(({ path }) => path.includes("."));
  const byFields = Map.groupBy(new Set(fields.flatMap(({ schema }) => rulesOf(schema))), (rule) =>
    fields
      .filter(({ schema }) => rulesOf(schema).includes(rule))
      .map(({ path }) => `\`${path}\``)
      .join(", "),
  );
  const items = [...byFields].map(
    ([paths, rules]) => `- ${paths}:${rules.length > 1 ? "\n  - " : " "}${rules.map(withoutRemoval).join("\n  - ")}\n`,
  );
  return `## Validation of fields\n${items.join("")}`;
}

/** Replaces a repeated description, and the repeated fields of an object, by a reference to the first occurrence in `all`. */
function withoutRepeats(fields: readonly Field[], all: readonly Field[]): Field[] {
  const folded: string[] = [];
  return fields.flatMap((field) => {
    const { path, schema } = field;
    if (folded.some((parent) => path.startsWith(`${parent}.`))) return [];
    const describedAs = (description: string): Field[] => [{ ...field, schema: { ...schema, description } }];
    const hasRows = fields.some((other) => other.path.startsWith(`${path}.`));
    const twin = all.find((other) => isDeepStrictEqual(fieldsOf(other.schema, ""), fieldsOf(schema, "")));
    if (hasRows && twin !== undefined && twin.path !== path) {
      folded.push(path);
      return describedAs(`${schema.description ?? ""} It has the fields of \`${twin.path}\`.`.trim());
    }
    const first = all.find((other) => other.schema.description === schema.description) ?? field;
    const isLong = (schema.description ?? "").length >= LONG_DESCRIPTION;
    return isLong && first.path !== path ? describedAs(`Described under \`${first.path}\`.`) : [field];
  });
}

/** Returns the type of a plain reference to another object, or undefined for any other field. */
function referenceTypeOf({ path, schema }: Pick<Field, "path" | "schema">): string | undefined {
  const names = Object.keys(schema.properties ?? {});
  const isPlain = names.every((name) => ["name", "key"].includes(name) && schema.required?.includes(name));
  return path.endsWith("Ref") && isPlain ? `\`{${names.join(", ")}}\`` : undefined;
}

function fieldsOf(parent: Schema, prefix: string): Field[] {
  return Object.entries(parent.properties ?? {}).flatMap(([name, schema]) => {
    const path = `${prefix}${name}`;
    const field = { path, schema, isRequired: parent.required?.includes(name) ?? false };
    if (SHARED.includes(name) || referenceTypeOf(field) !== undefined) return [field];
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
  const reference = referenceTypeOf({ path, schema });
  if (reference !== undefined) return reference;
  if (schema.enum) return schema.enum.map((value) => `\`${value}\``).join(", ");
  if (schema.items) return `list of ${typeOf({ path: "", schema: schema.items })}`;
  if (schema.additionalProperties) return `map of ${typeOf({ path: "", schema: schema.additionalProperties })}`;
  if (schema.format === "date-time") return "time";
  // A size field is shown as a string. Its schema allows an integer only so that a CEL rule can reject it with a clearer message.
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
