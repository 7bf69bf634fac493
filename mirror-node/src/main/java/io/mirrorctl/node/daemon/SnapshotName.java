package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;

/**
 * The name of a snapshot, which operators write as {@code VOLUME@NAME}. Both parts follow the rules
 * for array names.
 */
public record SnapshotName(String volume, String name) {
  public SnapshotName {
    checkArgument(
        ArrayNameValidator.isValid(volume) && ArrayNameValidator.isValid(name),
        "\"%s@%s\" cannot be a snapshot's name: on each side of the @, use 1 to 64 letters, digits and . _ : -, starting with a letter or digit",
        volume,
        name);
  }

  /** Returns whether an argument is meant as a snapshot, rather than as an array or a path. */
  public static boolean isSnapshot(String argument) {
    return argument.contains("@") && !argument.contains("/");
  }

  /**
   * Parses {@code VOLUME@NAME}.
   *
   * @throws IllegalArgumentException if the text has another form
   */
  public static SnapshotName parse(String text) {
    int at = text.indexOf('@');
    checkArgument(
        at >= 0, "\"%s\" is not a snapshot's name; write VOLUME@NAME, such as db@monday", text);
    return new SnapshotName(text.substring(0, at), text.substring(at + 1));
  }

  @Override
  public String toString() {
    return volume + "@" + name;
  }
}
