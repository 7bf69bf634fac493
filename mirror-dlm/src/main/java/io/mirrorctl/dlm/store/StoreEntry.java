package io.mirrorctl.dlm.store;

/**
 * The content and metadata stored at a path.
 *
 * @param version a change counter that starts at 0 and may be negative (see {@link
 *     EntryVersionArithmetic}); it restarts when the entry is deleted and created again
 * @param session the session that owns an ephemeral entry, or 0 if the entry is persistent; an
 *     ephemeral entry is deleted when its session ends
 */
public record StoreEntry(Bytes data, int version, long session) {}
