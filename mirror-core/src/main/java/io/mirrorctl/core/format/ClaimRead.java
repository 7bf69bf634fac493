package io.mirrorctl.core.format;

/** The result of reading the claim block of a slot. */
public sealed interface ClaimRead {

  /** A block whose fields are all in range. */
  record Valid(ClaimBlock block) implements ClaimRead {}

  /**
   * Zeroes, or other data that does not begin like a claim block, which means that no block was
   * written.
   */
  record Absent() implements ClaimRead {}

  /** Data that begins like a claim block but is invalid. */
  record Corrupt(String field, String expected, String found) implements ClaimRead {
    @Override
    public String toString() {
      return "claim block is corrupt: %s is %s, expected %s".formatted(field, found, expected);
    }
  }

  /**
   * A block from a later version of mirrorctl, whose content cannot be interpreted.
   *
   * @param checksum the checksum of the block's bytes, by which a change can be detected
   */
  record Unsupported(int version, int checksum) implements ClaimRead {}
}
