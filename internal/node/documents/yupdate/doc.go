// Package yupdate validates, merges and compares Yjs updates without interpreting them.
//
// A Yjs document is a set of items and a set of deleted ids, and both only grow. Merging updates
// is therefore a union, which needs no knowledge of where an item ends up in the text.
//
// # The format
//
// This is update format v1. A number is an unsigned LEB128 integer, and a string or a byte array
// is a number for its length and then its bytes. An id is two numbers, a client and a clock. Each
// client counts its clock up by one for each element that it inserts: a UTF-16 code unit of text, a
// value of an array, or one of the other contents.
//
//	update  = count, count × (count, client, first clock, count × struct), deletions
//	deletions = count, count × (client, count, count × (clock, length))
//	struct  = 0, length    collected: these ids existed, inside a type that was deleted
//	        | 10, length   skip: this update says nothing about these ids
//	        | info, [origin id], [right origin id], [parent, [key]], content
//	parent  = 1, name of a root type | 0, id of the item that holds the type
//
// The low five bits of info are the [kind] of the content. Bit 0x80 announces the origin, which is
// the element to the left at the time of the insertion, and 0x40 the one to the right. An item with
// neither names its parent instead, and its key in a map if it has bit 0x20.
//
// One struct covers a run of clocks. Each element after the first has its predecessor as its
// origin, and all share the right origin. That is the rule by which runs are split and joined: "ab"
// at clock 4 is the same as "a" at clock 4 and "b" at clock 5 with the origin 4.
//
// # Deleted content
//
// The encoder drops what Yjs's garbage collection drops. A deleted item keeps only its position and
// its length, and all that is inside a deleted type becomes one collected range: see [tree].
//
// # Memory
//
// An [Update] keeps its structs encoded, so it takes little more memory than its encoding. Encoding
// it needs a second copy, and 12 bytes for each struct if it has nested types.
//
// # Validation
//
// [Parse] rejects what Yjs could not decode, and references of an item to itself or to a later item
// of its client, on which Yjs throws. The encoder writes only what was parsed, in one canonical
// form, so the bytes of one client never reach another.
package yupdate
