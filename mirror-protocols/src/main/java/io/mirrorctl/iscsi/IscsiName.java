package io.mirrorctl.iscsi;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Ascii;
import com.google.common.base.CharMatcher;
import java.util.regex.Pattern;

/**
 * Names of initiators and targets, as they are compared: in lower case.
 *
 * <p>The standard has no underscores, yet QEMU puts them into the names of its guests, and
 * targetcli those of hosts into the names of targets.
 */
public final class IscsiName {
  static final int MOST_BYTES = 223;

  private static final Pattern FORM =
      Pattern.compile(
          "iqn\\.[0-9]{4}-(0[1-9]|1[0-2])\\.[a-z0-9][a-z0-9_.-]*(:[a-z0-9_.:-]*)?"
              + "|eui\\.[0-9a-f]{16}"
              + "|naa\\.([0-9a-f]{16}|[0-9a-f]{32})");

  /** QEMU appends the name of a guest to this, whatever signs that has. */
  private static final String QEMU = "iqn.2008-11.org.linux-kvm:";

  private static final CharMatcher PLAIN =
      CharMatcher.inRange('a', 'z').or(CharMatcher.inRange('0', '9')).or(CharMatcher.anyOf("_.:-"));

  private IscsiName() {}

  /**
   * As {@link #of}, for an initiator. In the name of a QEMU guest, each byte that no iSCSI name has
   * becomes an underscore and two hex digits: "win server" is {@code win_20server}. So the name is
   * one word everywhere, and nodes of earlier releases can read the records that have it.
   */
  public static String ofInitiator(String text) {
    String name = Ascii.toLowerCase(text);
    if (!name.startsWith(QEMU) || name.contains("\ufffd")) { // which stands for any invalid bytes
      return of(text);
    }
    var plain = new StringBuilder();
    for (byte one : name.getBytes(UTF_8)) {
      char sign = (char) Byte.toUnsignedInt(one);
      plain.append(PLAIN.matches(sign) ? String.valueOf(sign) : "_%02x".formatted(one));
    }
    return of(plain.toString());
  }

  /**
   * Checks a name, and gives it in the form in which equal names are the same text.
   *
   * @throws IllegalArgumentException saying what a name looks like
   */
  public static String of(String text) {
    String name = Ascii.toLowerCase(text);
    if (name.length() > MOST_BYTES || !FORM.matcher(name).matches()) {
      throw new IllegalArgumentException(
          ("\"%s\" is no iSCSI name, such as iqn.2026-01.com.example:disks; of signs it has only"
                  + " letters, digits and .:-_, %d at most")
              .formatted(text, MOST_BYTES));
    }
    return name;
  }
}
