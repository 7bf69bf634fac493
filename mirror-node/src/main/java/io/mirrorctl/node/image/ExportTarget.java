package io.mirrorctl.node.image;

import io.mirrorctl.core.copy.ImageSink;
import java.io.IOException;

/** The destination of an export. */
public interface ExportTarget extends ImageSink, AutoCloseable {
  /** Completes the image, whose part after the last piece contains zeroes. */
  void finish(long sizeBytes) throws IOException;

  /** Removes an unfinished image, if that is possible. Any thread may call this at any time. */
  @Override
  void close();
}
