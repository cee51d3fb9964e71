/** An interface with read-only properties as the module that implements it sees it. */
export type Writable<T> = { -readonly [Key in keyof T]: T[Key] }
