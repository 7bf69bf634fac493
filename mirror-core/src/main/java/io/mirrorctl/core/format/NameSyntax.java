package io.mirrorctl.core.format;

/** The syntax that the names of arrays, volumes and snapshots share. */
public final class NameSyntax {
  private static final int MAX_LENGTH = 64;

  private NameSyntax() {}

  /**
   * Returns whether a text has 1 to 64 ASCII letters, digits and {@code . _ : -}, and starts with a
   * letter or digit.
   */
  public static boolean isValid(String name) {
    // Listings check thousands of names, for which a regular expression is too slow.
    for (int i = 0; i < name.length(); i++) {
      char c = name.charAt(i);
      boolean isAlphanumeric = c < 128 && Character.isLetterOrDigit(c);
      if (!isAlphanumeric && (i == 0 || "._:-".indexOf(c) < 0)) {
        return false;
      }
    }
    return !name.isEmpty() && name.length() <= MAX_LENGTH;
  }
}
