package io.mirrorctl.core.format;

import io.mirrorctl.core.env.HostName;
import java.nio.charset.StandardCharsets;
import java.util.Optional;
import java.util.regex.Pattern;

/**
 * Utility methods that build and validate the names of arrays and clusters. A superblock records an
 * array's name as {@code HOST:NAME} or {@code CLUSTER:NAME}.
 */
public final class SuperblockArrayName {
  /**
   * The maximum length of a name. The superblock's field has 32 bytes. Like mdadm, mirrorctl
   * reserves the last byte for a terminating NUL.
   */
  private static final int MAX_BYTES = 31;

  private static final int MAX_CLUSTER_BYTES = 63;

  /** The pattern of a valid name. Nodes accept every name that matches it. */
  private static final Pattern ALLOWED = Pattern.compile("[A-Za-z0-9][A-Za-z0-9_.-]*");

  private SuperblockArrayName() {}

  /** Returns the reason why the text is not a valid array name, or empty if it is valid. */
  public static Optional<String> validationError(String name) {
    return validationError(name, MAX_BYTES);
  }

  /** Returns the reason why the text is not a valid cluster name, or empty if it is valid. */
  public static Optional<String> clusterValidationError(String name) {
    return validationError(name, MAX_CLUSTER_BYTES);
  }

  private static Optional<String> validationError(String name, int maxLength) {
    if (!ALLOWED.matcher(name).matches()) {
      return Optional.of(
          "\"%s\": a name may contain only letters, digits and _ . -, and must begin with a letter or digit"
              .formatted(name));
    }
    return name.length() > maxLength
        ? Optional.of("\"%s\": a name may contain at most %d characters".formatted(name, maxLength))
        : Optional.empty();
  }

  /**
   * Returns the {@code HOST:NAME} form for an array that belongs to one host. The host name is
   * shortened to fit; see {@link HostName}.
   */
  public static String withHostPrefix(String host, String name) {
    return withPrefix(HostName.shortenTo(MAX_BYTES - 1 - name.length(), host), name);
  }

  /**
   * Returns the name with its prefix, as mdadm writes it into superblocks. The prefix is omitted if
   * it does not fit.
   */
  public static String withPrefix(String prefix, String name) {
    String full = prefix + ":" + name;
    boolean fits = !prefix.isEmpty() && full.getBytes(StandardCharsets.UTF_8).length <= MAX_BYTES;
    return fits ? full : name;
  }
}
