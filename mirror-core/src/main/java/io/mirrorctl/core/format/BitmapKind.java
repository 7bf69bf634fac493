package io.mirrorctl.core.format;

/** The kind of bitmap in which an array records the chunks that may differ between its members. */
public enum BitmapKind {
  /** One bitmap for each node, version 5 on disk. */
  CLUSTERED,
  /** One bitmap, version 4 on disk. */
  INTERNAL,
  /** No bitmap. After a crash, the whole array is resynced. */
  NONE
}
