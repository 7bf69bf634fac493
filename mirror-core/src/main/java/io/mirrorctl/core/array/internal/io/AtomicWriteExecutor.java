package io.mirrorctl.core.array.internal.io;

import java.io.IOException;
import java.nio.ByteBuffer;

/** The executor of the atomic writes that clients send to an {@link ArrayDevice}. */
public interface AtomicWriteExecutor {
  /** Returns whether the array currently supports atomic writes. */
  boolean isSupported();

  /** Writes either all of the data or none of it, even if the node crashes. */
  void write(long offset, ByteBuffer from) throws IOException;
}
