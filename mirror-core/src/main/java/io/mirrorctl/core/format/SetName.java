package io.mirrorctl.core.format;

import io.mirrorctl.core.env.HostName;
import java.nio.charset.StandardCharsets;
import java.util.Optional;
import java.util.regex.Pattern;

/**
 * The name of an array as its superblocks record it, {@code HOST:NAME} or {@code CLUSTER:NAME}, and
 * what names an array and a cluster can have.
 */
public final class SetName {
  /** The field in the superblock has 32 bytes, the last is NUL as with mdadm. */
  private static final int MOST_BYTES = 31;

  private static final int MOST_CLUSTER_BYTES = 63;

  /** What a node takes, too. */
  private static final Pattern ALLOWED = Pattern.compile("[A-Za-z0-9][A-Za-z0-9_.-]*");

  private SetName() {}

  /** Why this is no name for an array; empty if it is one. */
  public static Optional<String> objection(String name) {
    return objection(name, MOST_BYTES);
  }

  /** Why this is no name for a cluster; empty if it is one. */
  public static Optional<String> objectionToCluster(String name) {
    return objection(name, MOST_CLUSTER_BYTES);
  }

  private static Optional<String> objection(String name, int most) {
    if (!ALLOWED.matcher(name).matches()) {
      return Optional.of(
          "\"%s\": a name has letters, digits and _ . - only, and begins with a letter or digit"
              .formatted(name));
    }
    return name.length() > most
        ? Optional.of("\"%s\": a name has at most %d characters".formatted(name, most))
        : Optional.empty();
  }

  /** The name of an array that is for one host, as far as that fits: see {@link HostName}. */
  public static String onHost(String host, String name) {
    return inSuperblock(HostName.within(MOST_BYTES - 1 - name.length(), host), name);
  }

  /** The name with its prefix, as mdadm puts it into superblocks: without if it does not fit. */
  public static String inSuperblock(String prefix, String name) {
    String full = prefix + ":" + name;
    boolean fits = !prefix.isEmpty() && full.getBytes(StandardCharsets.UTF_8).length <= MOST_BYTES;
    return fits ? full : name;
  }
}
