package io.mirrorctl.core.format;

/** The result of reading a member's bad-block log. */
public sealed interface BadBlockLogReadResult {

  /** A valid log, all of whose entries are within the device. */
  record Valid(BadBlockLog log) implements BadBlockLogReadResult {}

  /**
   * The superblock indicates that there are no bad sectors or that there is no log, so the log area
   * was not read.
   */
  record Absent() implements BadBlockLogReadResult {}

  /** An invalid log. Without a valid log, any sector of the member could be bad. */
  record Corrupt(String field, String expected, String found) implements BadBlockLogReadResult {
    @Override
    public String toString() {
      return "bad-block log is corrupt: %s is %s, expected %s".formatted(field, found, expected);
    }
  }
}
