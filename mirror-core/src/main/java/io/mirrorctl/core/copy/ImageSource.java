package io.mirrorctl.core.copy;

import java.io.IOException;

/** The sender of a raw image. */
@FunctionalInterface
public interface ImageSource {
  /** Passes the image to a sink. The image is complete only if this method returns normally. */
  void transferTo(ImageSink sink) throws IOException;
}
