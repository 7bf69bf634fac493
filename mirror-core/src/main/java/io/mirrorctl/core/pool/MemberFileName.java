package io.mirrorctl.core.pool;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.format.NameSyntax;
import java.util.HexFormat;
import java.util.Optional;
import java.util.UUID;
import java.util.random.RandomGenerator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The name of a member file in a pool: {@code NAME.ARRAY-UUID.FILE-ID}, followed by {@code .tmp}
 * while the volume is being created. Each value has exactly one text form, which contains no path
 * separator and does not begin with a dot.
 *
 * @param volume the name of the volume, which follows the rules for array names
 * @param array the UUID of the array
 * @param fileId a random number that distinguishes the files of an array, and is never reused
 * @param temporary whether the file is still being initialized, so that no array may use it
 */
public record MemberFileName(String volume, UUID array, long fileId, boolean temporary)
    implements Comparable<MemberFileName> {
  private static final String TEMPORARY_SUFFIX = ".tmp";
  static final String UUID_PATTERN = "[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}";
  private static final Pattern NAME =
      Pattern.compile("(.{1,64})\\.(" + UUID_PATTERN + ")\\.([0-9a-f]{16})(\\.tmp)?");

  public MemberFileName {
    checkArgument(NameSyntax.isValid(volume), "\"%s\" cannot be a volume's name", volume);
  }

  /** Returns a final name with a new file ID. */
  public static MemberFileName random(String volume, UUID array, RandomGenerator random) {
    return new MemberFileName(volume, array, random.nextLong(), false);
  }

  /** Returns the name that a text denotes, or empty if the text is not a member file's name. */
  public static Optional<MemberFileName> tryParse(String text) {
    Matcher name = NAME.matcher(text);
    return name.matches() && NameSyntax.isValid(name.group(1))
        ? Optional.of(
            new MemberFileName(
                name.group(1),
                UUID.fromString(name.group(2)),
                HexFormat.fromHexDigitsToLong(name.group(3)),
                name.group(4) != null))
        : Optional.empty();
  }

  /**
   * Returns the name that a text denotes.
   *
   * @throws IllegalArgumentException if the text is not a member file's name
   */
  public static MemberFileName parse(String text) {
    return tryParse(text)
        .orElseThrow(() ->
            new IllegalArgumentException(
                "\"%s\" is not the name of a member file, which has the form NAME.ARRAY-UUID.FILE-ID"
                    .formatted(text)));
  }

  /** Returns the name that this file has while it is being initialized. */
  public MemberFileName asTemporary() {
    return new MemberFileName(volume, array, fileId, true);
  }

  /** Returns the name that this file has once it is complete. */
  public MemberFileName asFinal() {
    return new MemberFileName(volume, array, fileId, false);
  }

  @Override
  public int compareTo(MemberFileName other) {
    return toString().compareTo(other.toString());
  }

  /** Returns the name of the file in the pool's directory. */
  @Override
  public String toString() {
    String id = HexFormat.of().toHexDigits(fileId);
    return volume + "." + array + "." + id + (temporary ? TEMPORARY_SUFFIX : "");
  }
}
