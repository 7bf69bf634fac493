package io.mirrorctl.core.env;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.hash.Hashing;
import com.google.common.io.BaseEncoding;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;

/**
 * The name of this host. The superblock of each of this host's arrays stores the host name as a
 * prefix of the array's name. A host name that is too long for a superblock is truncated, and a
 * hash of the full name is appended, as in {@code ip-10-0-12-2_k3v7qa}. A shortened name cannot
 * collide with a real one, because no host name contains an underscore. Other programs treat a
 * shortened name as the name of a different host.
 */
public final class HostName {
  private static final Path FILE = Path.of("/proc/sys/kernel/hostname");
  private static final int HASH_CHARACTERS = 6;
  private static final char HASH_SEPARATOR = '_';

  private HostName() {}

  /** Returns this host's name, or an empty string if the host has no name. */
  public static String local() {
    try {
      return Files.readString(FILE, UTF_8).strip();
    } catch (IOException e) {
      return "";
    }
  }

  /**
   * Returns a host name shortened to at most the given number of bytes, or an empty string if that
   * is impossible.
   */
  public static String shortenTo(int maxBytes, String host) {
    if (host.getBytes(UTF_8).length <= maxBytes) {
      return host;
    }
    int prefixLength = maxBytes - HASH_CHARACTERS - 1;
    String sanitized = host.replaceAll("[^A-Za-z0-9.-]", "");
    return prefixLength < 0
        ? ""
        : sanitized.substring(0, Math.min(prefixLength, sanitized.length()))
            + HASH_SEPARATOR
            + hash(host);
  }

  private static String hash(String host) {
    byte[] digest = Hashing.sha256().hashString(host, UTF_8).asBytes();
    return BaseEncoding.base32().lowerCase().encode(digest).substring(0, HASH_CHARACTERS);
  }

  /** Returns whether a host name that is recorded in a superblock refers to the given host. */
  public static boolean matches(String recorded, String host) {
    return !recorded.isEmpty() && recorded.equals(shortenTo(recorded.getBytes(UTF_8).length, host));
  }
}
