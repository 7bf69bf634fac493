package io.mirrorctl.iscsi;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Ascii;
import com.google.common.base.CharMatcher;
import java.util.regex.Pattern;

/**
 * A validator for iSCSI initiator and target names. The validator also normalizes names to lower
 * case for comparison.
 *
 * <p>The standard does not allow underscores, but this class accepts them. QEMU puts underscores
 * into the names of its guests, and targetcli copies them from host names into target names.
 */
public final class IscsiName {
  static final int MAX_BYTES = 223;

  private static final Pattern NAME_PATTERN =
      Pattern.compile(
          "iqn\\.[0-9]{4}-(0[1-9]|1[0-2])\\.[a-z0-9][a-z0-9_.-]*(:[a-z0-9_.:-]*)?"
              + "|eui\\.[0-9a-f]{16}"
              + "|naa\\.([0-9a-f]{16}|[0-9a-f]{32})");

  /**
   * The prefix of QEMU's initiator names. QEMU appends the guest's name to this prefix, even if
   * that name contains invalid characters.
   */
  private static final String QEMU_PREFIX = "iqn.2008-11.org.linux-kvm:";

  private static final CharMatcher ALLOWED_CHARS =
      CharMatcher.inRange('a', 'z').or(CharMatcher.inRange('0', '9')).or(CharMatcher.anyOf("_.:-"));

  private IscsiName() {}

  /**
   * Validates and normalizes an initiator name, like {@link #of}. A QEMU guest name can contain
   * bytes that an iSCSI name does not allow. Each such byte is replaced by an underscore and two
   * hex digits: "win server" becomes {@code win_20server}. The result never contains spaces, which
   * earlier releases could not parse in a stored record.
   */
  public static String ofInitiator(String text) {
    String name = Ascii.toLowerCase(text);
    // Reject U+FFFD, because that character replaces any invalid bytes and would make different
    // names equal.
    if (!name.startsWith(QEMU_PREFIX) || name.contains("\ufffd")) {
      return of(text);
    }
    var escaped = new StringBuilder();
    for (byte one : name.getBytes(UTF_8)) {
      char character = (char) Byte.toUnsignedInt(one);
      escaped.append(
          ALLOWED_CHARS.matches(character) ? String.valueOf(character) : "_%02x".formatted(one));
    }
    return of(escaped.toString());
  }

  /**
   * Validates a name and returns its canonical form, in which equivalent names are equal strings.
   *
   * @throws IllegalArgumentException if the name is invalid; the message describes the expected
   *     format
   */
  public static String of(String text) {
    String name = Ascii.toLowerCase(text);
    if (name.length() > MAX_BYTES || !NAME_PATTERN.matcher(name).matches()) {
      throw new IllegalArgumentException(
          ("\"%s\" is not a valid iSCSI name, such as iqn.2026-01.com.example:disks; it"
                  + " may contain only letters, digits and .:-_, and at most %d characters")
              .formatted(text, MAX_BYTES));
    }
    return name;
  }
}
