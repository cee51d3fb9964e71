/** Vitest and scripts/build.mjs turn a file with this suffix into its text. */
declare module '*?raw' {
  const text: string
  export default text
}
