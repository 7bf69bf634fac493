package io.mirrorctl.dlm.store;

/**
 * Utilities for paths in a {@link Store}, such as {@code /a/b}. The root is {@code /} and always
 * exists.
 */
public final class StorePath {
  /**
   * The root path. The root can be watched and its children can be listed, but it cannot be read or
   * changed.
   */
  public static final String ROOT = "/";

  private StorePath() {}

  /**
   * Validates the path of an entry and returns it unchanged.
   *
   * @throws IllegalArgumentException if the path is the root or is malformed
   */
  public static String checkEntry(String path) {
    if (path.equals(ROOT)) {
      throw new IllegalArgumentException("the root of a store cannot be used as an entry");
    }
    return checkPath(path);
  }

  /**
   * Validates a path and returns it unchanged. Unlike {@link #checkEntry}, this method accepts the
   * root.
   *
   * @throws IllegalArgumentException if the path is malformed
   */
  public static String checkPath(String path) {
    if (!path.equals(ROOT)) {
      if (!path.startsWith("/")) {
        throw new IllegalArgumentException("path \"%s\" does not begin with /".formatted(path));
      }
      for (String part : path.substring(1).split("/", -1)) {
        if (part.isEmpty() || part.equals(".") || part.equals("..") || !isPlain(part)) {
          throw new IllegalArgumentException(
              "path \"%s\" has an invalid part; each part must be nonempty ASCII text without spaces, and must not be \".\" or \"..\""
                  .formatted(path));
        }
      }
    }
    return path;
  }

  private static boolean isPlain(String part) {
    return part.chars().allMatch(c -> c > ' ' && c < 0x7f);
  }

  /** Returns the path of an entry's parent. */
  public static String parent(String entry) {
    int slash = entry.lastIndexOf('/');
    return slash == 0 ? ROOT : entry.substring(0, slash);
  }

  /** Returns the last component of an entry's path. */
  public static String name(String entry) {
    return entry.substring(entry.lastIndexOf('/') + 1);
  }

  /** Returns whether an entry is at the given path or below it. */
  public static boolean isWithin(String entry, String path) {
    return path.equals(ROOT) || entry.equals(path) || entry.startsWith(path + "/");
  }
}
