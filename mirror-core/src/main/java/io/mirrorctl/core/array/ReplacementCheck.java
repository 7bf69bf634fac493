package io.mirrorctl.core.array;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Set;

/**
 * Lets a feature above the mirror verify the data that {@link ReadRepair} is about to write over
 * unreadable sectors.
 */
interface ReplacementCheck {
  /**
   * Corrects the data if necessary, and returns whether it may be written to the unreadable
   * members.
   */
  boolean verifyReplacement(long offset, ByteBuffer data, Set<Member> unreadable)
      throws IOException;
}
