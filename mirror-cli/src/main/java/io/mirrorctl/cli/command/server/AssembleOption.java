package io.mirrorctl.cli.command.server;

import com.google.common.collect.ImmutableList;

/**
 * The value of {@code --assemble}, in the form {@code NAME=DISK,DISK}. In a disk name, a backslash
 * escapes a following comma or backslash. The first equals sign ends the array name; any later
 * equals sign is part of a disk name.
 *
 * @param disks the disk names as given, with the escapes removed
 */
record AssembleOption(String name, ImmutableList<String> disks) {
  private static final char ESCAPE = '\\';
  private static final char SEPARATOR = ',';

  /**
   * Parses the option's value.
   *
   * @throws IllegalArgumentException if the value is malformed
   */
  static AssembleOption parse(String text) {
    int equals = text.indexOf('=');
    if (equals < 1 || equals == text.length() - 1) {
      throw invalid(text, "takes NAME=DISK,DISK");
    }
    var disks = ImmutableList.<String>builder();
    var disk = new StringBuilder();
    for (int at = equals + 1; at < text.length(); at++) {
      char c = text.charAt(at);
      if (c == SEPARATOR) {
        disks.add(disk.toString());
        disk.setLength(0);
      } else if (c != ESCAPE) {
        disk.append(c);
      } else if (at + 1 < text.length() && isEscapable(text.charAt(at + 1))) {
        at++;
        disk.append(text.charAt(at));
      } else {
        throw invalid(
            text, "takes a backslash only before a comma or backslash that is part of a disk name");
      }
    }
    return new AssembleOption(text.substring(0, equals), disks.add(disk.toString()).build());
  }

  private static boolean isEscapable(char c) {
    return c == SEPARATOR || c == ESCAPE;
  }

  private static IllegalArgumentException invalid(String text, String why) {
    return new IllegalArgumentException("--assemble %s, not %s".formatted(why, text));
  }
}
