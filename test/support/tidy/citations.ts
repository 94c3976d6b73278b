/** Finds references to files and headings in comments, messages and documents, and reports those whose target is missing. */

import { dirname, join } from "node:path";

export interface TextFile {
  /** The path relative to the project's root. */
  readonly path: string;
  readonly text: string;
}

/** Strings come first in the alternation, so that a glob or a URL in one does not open a comment. */
const SLASH_COMMENTS = /"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|(\/\*[\s\S]*?\*\/|(?<=^|\s)\/\/.*$)/gm;
const HASH_COMMENTS = /(?<=^|\s)(#.*$|\{\{-? ?\/\*[\s\S]*?\*\/)/gm;
const FILE_NAME = /(?<![\w:/.@*<>$}-])((?:\.\.?\/)*(?:[\w-]+\/)*[\w-]+(?:\.\w+)*\.(?:ts|md|sh|tpl))\b/g;

function commentsOf({ path, text }: TextFile): string[] {
  const pattern = /\.(ts|go)$/.test(path) ? SLASH_COMMENTS : HASH_COMMENTS;
  return [...text.matchAll(pattern)].flatMap(([, comment]) => comment ?? []);
}

/**
 * Lists each file that a comment names and that does not exist, as `path: name`. A name is relative to the commenting file or is
 * the end of a path.
 */
export function findMissingFiles(files: readonly TextFile[], paths: readonly string[]): string[] {
  return files.flatMap((file) =>
    commentsOf(file)
      .flatMap((comment) => [...comment.matchAll(FILE_NAME)].map(([, name = ""]) => name))
      .filter((name) => filesNamed(name, file.path, paths).length === 0)
      .map((name) => `${file.path}: ${name}`),
  );
}

function filesNamed(name: string, from: string, paths: readonly string[]): string[] {
  const beside = join(dirname(from), name);
  return paths.includes(beside) ? [beside] : paths.filter((path) => `/${path}`.endsWith(`/${name}`));
}

/**
 * Lists each comment that says "implemented by FILE" although FILE does not import the commenting file.
 * This catches an implementation that has moved when FILE was split, which the check for missing files would not notice.
 */
export function findWrongImplementers(
  files: readonly (TextFile & { readonly imports: readonly { readonly target: string | undefined }[] })[],
): string[] {
  const paths = files.map(({ path }) => path);
  const imports = (path: string, target: string) =>
    files.some((file) => file.path === path && file.imports.some((one) => one.target === target));
  return files.flatMap((file) =>
    commentsOf(file)
      .flatMap((comment) => [...comment.matchAll(/\bimplemented (?:by|in)[\s*]+([\w./-]+\.ts)/gi)])
      .map(([, name = ""]) => name)
      .filter((name) => !filesNamed(name, file.path, paths).some((path) => imports(path, file.path)))
      .map((name) => `${file.path}: ${name}`),
  );
}

/** The anchors that GitHub gives the headings of a Markdown page, and those that the page sets with `<a id>`. */
function anchorsOf(markdown: string): string[] {
  const text = markdown.replaceAll(/^ *```[\s\S]*?^ *```/gm, "");
  const slugs = [...text.matchAll(/^#+ (.*)$/gm)].map(([, heading = ""]) =>
    heading
      .replaceAll(/\[([^\]]*)\]\([^)]*\)/g, "$1")
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N} _-]/gu, "")
      .replaceAll(" ", "-"),
  );
  const numbered = slugs.map((slug, index) => {
    const earlier = slugs.slice(0, index).filter((other) => other === slug).length;
    return earlier === 0 ? slug : `${slug}-${earlier}`;
  });
  return [...numbered, ...[...text.matchAll(/<a (?:id|name)="([^"]+)"/g)].map(([, id = ""]) => id)];
}

/**
 * Lists each link that leads to no page or to no heading, as `path: link`. In Markdown these are the links with an anchor. In
 * other files (messages, alerts, the chart's notes) they are all mentions of a page below docs/.
 */
export function findBrokenAnchors(files: readonly TextFile[]): string[] {
  const pages = new Map(
    files.filter(({ path }) => path.endsWith(".md")).map((page) => [page.path, anchorsOf(page.text)]),
  );
  const resolves = (page: string, anchor: string | undefined) =>
    pages.has(page) && (anchor === undefined || pages.get(page)?.includes(anchor));
  return files.flatMap(({ path, text }) => {
    const broken = path.endsWith(".md")
      ? [...text.matchAll(/\]\((([^)#:]+\.md)?#([^)]*))\)/g)].filter(
          ([, , page, anchor]) => !resolves(page === undefined ? path : join(dirname(path), page), anchor),
        )
      : [...text.matchAll(/\b((docs\/[\w/-]+\.md)(?:#([\w-]+))?)/g)].filter(
          ([, , page = "", anchor]) => !resolves(page, anchor),
        );
    return broken.map(([, link]) => `${path}: ${link}`);
  });
}

/** Finds comments that name a page and quote a heading that it lacks. Each result has the form `path: citation`. */
export function findMissingHeadings(files: readonly TextFile[]): string[] {
  const paths = files.map(({ path }) => path);
  const hasHeading = (page: string, heading: string) =>
    files.some(({ path, text }) => path === page && text.toLowerCase().includes(`# ${heading.toLowerCase()}`));
  return files
    .filter(({ path }) => !path.endsWith(".md"))
    .flatMap((file) =>
      commentsOf(file)
        .flatMap((comment) => [...comment.replaceAll(/\n\s*\*? ?/g, " ").matchAll(/([\w/-]+\.md),? \(?"([^"]+)"/g)])
        .filter(
          ([, name = "", heading = ""]) =>
            !filesNamed(name, file.path, paths).some((page) => hasHeading(page, heading)),
        )
        .map(([citation]) => `${file.path}: ${citation}`),
    );
}
