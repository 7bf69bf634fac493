package io.mirrorctl.node.daemon;

import static java.util.Objects.requireNonNull;

import com.google.common.hash.Hashing;
import java.nio.charset.StandardCharsets;

/**
 * A compare-and-set of the incident record that monitors share.
 *
 * @param expectedDigest the SHA-256 of the text to replace
 */
public record AlertRecordChange(String expectedDigest, String text) {
  public AlertRecordChange {
    requireNonNull(expectedDigest);
    requireNonNull(text);
  }

  /** Returns a replacement that applies only to the given text. */
  public static AlertRecordChange of(String expected, String text) {
    return new AlertRecordChange(digest(expected), text);
  }

  /** Returns the new text if the current text is the expected one, and otherwise that text. */
  public String applyTo(String current) {
    return digest(current).equals(expectedDigest) ? text : current;
  }

  private static String digest(String text) {
    return Hashing.sha256().hashString(text, StandardCharsets.UTF_8).toString();
  }
}
