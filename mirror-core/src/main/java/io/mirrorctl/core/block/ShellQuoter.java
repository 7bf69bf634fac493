package io.mirrorctl.core.block;

import java.util.regex.Pattern;

/** Quotes text as a single shell word, for command lines that users copy. */
public final class ShellQuoter {
  private static final Pattern PLAIN = Pattern.compile("[A-Za-z0-9_@%+=:,./-]+");

  private ShellQuoter() {}

  public static String quote(String text) {
    return PLAIN.matcher(text).matches() ? text : "'" + text.replace("'", "'\\''") + "'";
  }
}
