package io.mirrorctl.core.format;

/** The result of reading the claim block of a slot. */
public sealed interface OwnershipClaimReadResult {

  /** A block whose fields are all in range. */
  record Valid(OwnershipRecord block) implements OwnershipClaimReadResult {}

  /**
   * The result for a location to which no claim block was written. The location contains zeroes, or
   * other data that does not begin like a claim block.
   */
  record Absent() implements OwnershipClaimReadResult {}

  /** Data that begins like a claim block but is invalid. */
  record Corrupt(String field, String expected, String found) implements OwnershipClaimReadResult {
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
  record Unsupported(int version, int checksum) implements OwnershipClaimReadResult {}
}
