/**
 * Lists the fields of a JSON schema as lines of surface.txt: `spec.nodes.replicas integer` for a type, `spec.log = debug` for an
 * allowed value, and `needs spec.nodes` for a required field. In a path, `[]` means a list's elements and `{}` a map's values.
 */

/** The subset of JSON Schema that our schemas use, including the extensions of Kubernetes and OpenAPI. */
interface Schema {
  readonly type?: string | readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly items?: Schema | false;
  readonly prefixItems?: readonly Schema[];
  readonly additionalProperties?: Schema | boolean;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly "x-kubernetes-int-or-string"?: boolean;
}

/** Returns the lines for a schema and all its nested fields. `path` is the schema's own path, and is "" for the root. */
export function schemaLines(schema: unknown, path = ""): readonly string[] {
  const { properties = {}, required = [], items, additionalProperties, ...rest } = schema as Schema;
  const lines = path === "" ? [] : ownLines(rest, path);
  for (const name of required) lines.push(`needs ${join(path, name)}`);
  for (const [name, property] of Object.entries(properties)) lines.push(...schemaLines(property, join(path, name)));
  if (typeof items === "object") lines.push(...schemaLines(items, `${path}[]`));
  for (const [i, item] of (rest.prefixItems ?? []).entries()) lines.push(...schemaLines(item, `${path}[${i}]`));
  if (typeof additionalProperties === "object") lines.push(...schemaLines(additionalProperties, `${path}{}`));
  for (const part of [rest.anyOf, rest.oneOf, rest.allOf].flat()) {
    if (part !== undefined) lines.push(...schemaLines(part, path));
  }
  return [...new Set(lines)];
}

function ownLines(schema: Schema, path: string): string[] {
  const types = schema["x-kubernetes-int-or-string"] ? ["integer", "string"] : [schema.type ?? []].flat();
  const choices = schema.const === undefined ? (schema.enum ?? []) : [schema.const];
  return [...types.map((type) => `${path} ${type}`), ...choices.map((choice) => `${path} = ${choice}`)];
}

function join(path: string, name: string): string {
  return path === "" ? name : `${path}.${name}`;
}
