package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.Member;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Set;

/**
 * A hook that verifies data before {@link ReadRepair} writes it over unreadable sectors. A
 * higher-level feature, such as checksums, implements it.
 */
public interface ReadRepairDataVerifier {
  /**
   * Verifies the replacement data for members that failed a read, and corrects it if necessary.
   * Returns whether it is safe to write the data to those members.
   */
  boolean verifyReplacement(long offset, ByteBuffer data, Set<Member> unreadable)
      throws IOException;
}
