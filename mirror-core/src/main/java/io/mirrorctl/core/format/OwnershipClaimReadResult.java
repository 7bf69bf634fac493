package io.mirrorctl.core.format;

/** The result of reading a slot's ownership record. */
public sealed interface OwnershipClaimReadResult {

  /** A block whose fields are all in range. */
  record Valid(OwnershipRecord block) implements OwnershipClaimReadResult {}

  /** No ownership record was written to the block. It contains zeroes or unrelated data. */
  record Absent() implements OwnershipClaimReadResult {}

  /** A block that has the signature of an ownership record but invalid contents. */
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
