package io.mirrorctl.node.image;

import java.io.IOException;

/** Receives what the user should see while the source of an import is being opened. */
@FunctionalInterface
public interface ImportListener {
  void note(String text);

  /**
   * Reports how much of a compressed file or a backup has been checked. Only the first call of a
   * check has 0 as {@code doneBytes}. An exception cancels the import.
   */
  default void checking(long doneBytes, long totalBytes) throws IOException {}
}
