package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.Member;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Set;

/**
 * A hook through which a higher-level feature, such as checksums, verifies the data that {@link
 * ReadRepair} is about to write over unreadable sectors.
 */
public interface ReadRepairDataVerifier {
  /**
   * Corrects the data if necessary, and returns whether the data may be written to the members that
   * failed the read.
   */
  boolean verifyReplacement(long offset, ByteBuffer data, Set<Member> unreadable)
      throws IOException;
}
