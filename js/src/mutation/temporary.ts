/** What a primary key begins with that stands for one of the database. */
export const TEMPORARY = 'temporary:'

/** Whether it is such a key. A text that a user has written may begin in the same way. */
export const isTemporary = (id: unknown): id is string => typeof id === 'string' && /^temporary:(\d+-){3}\d+$/.test(id)
