package io.mirrorctl.core.format;

import java.util.Optional;

/** The result of reading a location at which a superblock may be stored. */
public sealed interface SuperblockReadResult {

  /** A version 1.2 superblock of a RAID1 array, whose fields are all in range. */
  record Valid(Superblock superblock) implements SuperblockReadResult {}

  /**
   * There is no superblock of metadata version 1.
   *
   * @param reason a human-readable description of what was found instead
   */
  record Absent(String reason) implements SuperblockReadResult {}

  /** A superblock that is damaged or misplaced, so none of its contents can be trusted. */
  record Corrupt(String field, String expected, String found) implements SuperblockReadResult {
    @Override
    public String toString() {
      return "superblock is corrupt: %s is %s, expected %s".formatted(field, found, expected);
    }
  }

  /**
   * A superblock that has a correct checksum but must not be used to assemble an array. The
   * superblock has an unsupported level or version, an unknown feature, or a value out of range.
   *
   * @param superblock the superblock, for display only; its values are not validated
   * @param reason a human-readable list of all problems
   */
  record Unsupported(Superblock superblock, String reason) implements SuperblockReadResult {}

  /**
   * Returns the superblock for display if it is valid or unsupported, and otherwise returns empty.
   */
  default Optional<Superblock> examinable() {
    return switch (this) {
      case Valid(Superblock superblock) -> Optional.of(superblock);
      case Unsupported(Superblock superblock, String _) -> Optional.of(superblock);
      case Absent _, Corrupt _ -> Optional.empty();
    };
  }
}
