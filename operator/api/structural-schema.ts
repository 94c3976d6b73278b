/**
 * Converts a zod schema to the structural OpenAPI schema of a CustomResourceDefinition, so that the two never disagree. Pure.
 *
 * The result differs from plain JSON Schema in these ways (Kubernetes, "Specifying a structural schema"):
 * - `additionalProperties: false` is omitted, because the API server itself prunes or refuses unknown fields.
 * - A map with arbitrary values becomes `x-kubernetes-preserve-unknown-fields`.
 * - Only scalars get defaults. The API server would insert a default object into the user's resource.
 * - A union of integer and string becomes `x-kubernetes-int-or-string`.
 * - A union of numbers becomes one enum.
 *
 * An assertion fails for a schema that has no structural form, and for a string, list or map without a maximum size.
 */

import { z } from "zod";
import { assert } from "../../node/base/assert.ts";
import { dropAbsent } from "../../node/base/plain-data.ts";

/** A node of a structural schema: `type`, `properties`, `x-kubernetes-…` and so on, ready to be written as YAML. */
export type StructuralSchema = { readonly [key: string]: unknown };

type JsonNode = Record<string, unknown>;

/**
 * The CRD keyword for a field that takes an integer or a string.
 * Sizes use it although they must be strings. An integer is then refused by our CEL rule, whose message is more helpful than the
 * API server's type error.
 */
const INT_OR_STRING = "x-kubernetes-int-or-string";

/** The JSON Schema keywords that are copied into the CRD unchanged. */
const CARRIED = [
  "type",
  "format",
  "description",
  "enum",
  "minimum",
  "maximum",
  "minLength",
  "maxLength",
  "pattern",
  "minItems",
  "maxItems",
  "maxProperties",
  "required",
  "x-kubernetes-list-type",
  "x-kubernetes-list-map-keys",
  "x-kubernetes-map-type",
  "x-kubernetes-validations",
] as const;

/**
 * Converts a zod schema to the structural OpenAPI schema of a CRD.
 * @throws AssertionError if a CRD cannot express a field, or if a field has no maximum size. The message gives the field's path.
 */
export function toStructuralSchema(schema: z.ZodType): StructuralSchema {
  const json = z.toJSONSchema(schema, { target: "openapi-3.0", io: "input", unrepresentable: "any" });
  return convert(json as JsonNode, "$");
}

function convert(node: JsonNode, path: string): StructuralSchema {
  const choices = node.anyOf;
  if (Array.isArray(choices)) return convertChoice(node, choices as JsonNode[], path);
  const out: JsonNode = {};
  for (const key of CARRIED) if (node[key] !== undefined) out[key] = node[key];
  const preset = node.default;
  if (preset !== undefined && typeof preset !== "object") out.default = preset;
  switch (node.type) {
    case "object":
      return { ...out, ...convertObject(node, path) };
    case "array":
      assert(node.maxItems !== undefined, `a list has a maximum: ${path}`);
      return { ...out, items: convert(node.items as JsonNode, `${path}[]`) };
    case "string":
      assert("maxLength" in node || "enum" in node || "format" in node, `a string has a maximum: ${path}`);
      return node[INT_OR_STRING] ? { ...dropAbsent({ ...out, type: undefined }), [INT_OR_STRING]: true } : out;
    case "integer":
    case "boolean":
      return out;
    default:
      assert(false, `a field has a type that a CRD can express: ${path}`);
  }
}

function convertObject(node: JsonNode, path: string): JsonNode {
  const properties = node.properties as Readonly<Record<string, JsonNode>> | undefined;
  const others = node.additionalProperties;
  const isOpen = typeof others === "object" && others !== null && Object.keys(others).length === 0;
  const out: JsonNode = {};
  if (properties) {
    out.properties = Object.fromEntries(
      Object.entries(properties).map(([name, child]) => [name, convert(child, `${path}.${name}`)]),
    );
  }
  if (isOpen) out["x-kubernetes-preserve-unknown-fields"] = true;
  else if (typeof others === "object") {
    assert(node.maxProperties !== undefined, `a map has a maximum: ${path}`);
    out.additionalProperties = convert(others as JsonNode, `${path}{}`);
  }
  return out;
}

function convertChoice(node: JsonNode, choices: readonly JsonNode[], path: string): StructuralSchema {
  const types = new Set(choices.map((choice) => choice.type));
  const { description, default: preset } = node;
  const common = { ...(description ? { description } : {}), ...(preset === undefined ? {} : { default: preset }) };
  if (types.size === 1 && choices.every((choice) => choice.enum)) {
    const values = choices.flatMap((choice) => choice.enum as unknown[]);
    return { ...common, type: values.every(Number.isInteger) ? "integer" : "string", enum: values };
  }
  if (types.size === 2 && types.has("integer") && types.has("string")) {
    return { ...common, [INT_OR_STRING]: true };
  }
  const [text] = choices.filter((choice) => choice.maxLength !== undefined);
  assert(types.size === 1 && types.has("string") && text !== undefined, `a choice that a CRD can express: ${path}`);
  return { ...common, type: "string", maxLength: text.maxLength };
}
