package io.mirrorctl.dlm.store;

/** The scope of a watch. */
public enum WatchDepth {
  /** Only the entry at the path. */
  ENTRY,
  /** The entry at the path and all its descendants. */
  SUBTREE
}
