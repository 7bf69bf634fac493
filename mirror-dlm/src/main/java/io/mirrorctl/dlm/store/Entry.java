package io.mirrorctl.dlm.store;

/**
 * The earlier name of {@link StoreEntry}.
 *
 * @deprecated Use {@link StoreEntry}.
 */
@Deprecated
public sealed interface Entry permits StoreEntry {
  /** Returns the content. */
  Bytes data();

  /** Returns the change counter. */
  int version();

  /** Returns the session that owns an ephemeral entry, or 0 if the entry is persistent. */
  long session();
}
