package io.mirrorctl.node.daemon.disks;

import static java.util.stream.Collectors.joining;

import com.google.common.base.Splitter;
import io.mirrorctl.nbd.NbdUri;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.DirectoryIteratorException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.regex.PatternSyntaxException;

/**
 * Utilities for the patterns that specify where to search for disks. A pattern is an NBD URL, or an
 * absolute path in which each component may contain the shell wildcards {@code *}, {@code ?} and
 * {@code [...]}.
 *
 * <p>Threading: stateless.
 */
public final class DiskSearchPatterns {
  private static final Pattern WILDCARD = Pattern.compile("[*?\\[{]");

  /** Matches the characters that must be escaped in a path component that contains wildcards. */
  private static final Pattern SPECIAL = Pattern.compile("[*?\\[{\\\\]");

  /** The mask that extracts the file type from {@code st_mode}. It is {@code S_IFMT} in C. */
  private static final int FILE_TYPE_MASK = 0xF000;

  private static final int BLOCK_DEVICE = 0x6000;

  private static final int MAX_SIBLINGS = 256;

  private DiskSearchPatterns() {}

  /**
   * Validates and returns the pattern.
   *
   * @throws IllegalArgumentException if the pattern cannot match any disk
   */
  static String check(String pattern) {
    if (NbdUri.hasNbdScheme(pattern)) {
      return NbdUri.parse(pattern).toString();
    }
    if (!pattern.startsWith("/")) {
      throw new IllegalArgumentException(
          "\"%s\" is neither an absolute path nor an NBD URL".formatted(pattern));
    }
    try {
      for (Path name : Path.of(pattern)) {
        var _ = name.getFileSystem().getPathMatcher("glob:" + name);
      }
    } catch (InvalidPathException | PatternSyntaxException e) {
      throw new IllegalArgumentException(
          "\"%s\" is not a valid path: %s".formatted(pattern, e.getMessage()), e);
    }
    return pattern;
  }

  /**
   * Returns the regular files and block devices that match the patterns. Patterns that are NBD URLs
   * are returned unchanged. A disk with several paths is listed only once, under the first path
   * that is found. The patterns are searched in order, and the matches of each pattern are sorted
   * by name.
   */
  public static List<String> expand(List<String> patterns) {
    Map<Object, String> disks = new LinkedHashMap<>();
    for (String pattern : patterns) {
      if (NbdUri.hasNbdScheme(pattern)) {
        disks.putIfAbsent(pattern, pattern);
        continue;
      }
      for (Path path : paths(pattern)) {
        if (isDisk(path)) {
          disks.putIfAbsent(realPath(path), path.toString());
        }
      }
    }
    return List.copyOf(disks.values());
  }

  /**
   * Returns whether the pattern contains a wildcard character. A pattern with a wildcard can match
   * several disks. To match a wildcard character literally, escape it.
   */
  public static boolean hasWildcard(String pattern) {
    return WILDCARD.matcher(pattern).find();
  }

  /** Returns the pattern that matches only this disk. */
  static String literal(String disk) {
    return NbdUri.hasNbdScheme(disk)
        ? disk
        : Splitter.on('/')
            .splitToStream(disk)
            .map(DiskSearchPatterns::escaped)
            .collect(joining("/"));
  }

  private static String escaped(String name) {
    return WILDCARD.matcher(name).find() ? SPECIAL.matcher(name).replaceAll("\\\\$0") : name;
  }

  /**
   * Returns the other disks in the directory of the given disk, sorted by name. The list is limited
   * in length so that the disks can be probed quickly.
   */
  static List<String> siblings(String disk) {
    if (NbdUri.hasNbdScheme(disk)) {
      return List.of();
    }
    Path directory = Path.of(disk).getParent();
    return directory == null
        ? List.of()
        : matching(directory, "*").stream()
            .filter(DiskSearchPatterns::isDisk)
            .map(Path::toString)
            .filter(name -> !name.equals(disk))
            .limit(MAX_SIBLINGS)
            .toList();
  }

  /**
   * Returns the names without duplicates. If several names refer to the same disk, only the first
   * name is kept.
   */
  static List<String> distinct(List<String> disks) {
    Map<Object, String> found = new LinkedHashMap<>();
    disks.forEach(disk -> found.putIfAbsent(identity(disk), disk));
    return List.copyOf(found.values());
  }

  /** Returns whether any of the given names refers to the given disk. */
  public static boolean isAmong(String disk, Collection<String> names) {
    return names.stream().map(DiskSearchPatterns::identity).anyMatch(identity(disk)::equals);
  }

  private static Object identity(String disk) {
    return NbdUri.hasNbdScheme(disk) ? disk : realPath(Path.of(disk));
  }

  private static List<Path> paths(String pattern) {
    List<Path> found = List.of(Path.of("/"));
    for (Path name : Path.of(pattern).normalize()) {
      List<Path> children = new ArrayList<>();
      for (Path directory : found) {
        if (WILDCARD.matcher(name.toString()).find()) {
          children.addAll(matching(directory, name.toString()));
        } else {
          children.add(directory.resolve(name));
        }
      }
      found = children;
    }
    return found;
  }

  /**
   * Returns the matching directory entries. As in a shell, hidden files match only if the pattern
   * begins with a dot. Devices that depend on an attachment never match.
   */
  private static List<Path> matching(Path directory, String glob) {
    try (DirectoryStream<Path> entries = Files.newDirectoryStream(directory, glob)) {
      List<Path> names = new ArrayList<>();
      for (Path entry : entries) {
        if (glob.startsWith(".") || !entry.getFileName().toString().startsWith(".")) {
          names.add(entry);
        }
      }
      names.removeIf(name -> AttachedDeviceDetector.HOST.dependsOnAttachment(name.toString()));
      names.sort(null);
      return List.copyOf(names);
    } catch (IOException | DirectoryIteratorException e) {
      return List.of(); // The directory does not exist or is not readable.
    }
  }

  /**
   * Returns whether the path is a regular file or a block device. Other files are never opened,
   * because a FIFO would block and a tape would rewind.
   */
  private static boolean isDisk(Path path) {
    try {
      int mode = (Integer) Files.getAttribute(path, "unix:mode");
      return Files.isRegularFile(path) || (mode & FILE_TYPE_MASK) == BLOCK_DEVICE;
    } catch (IOException | UncheckedIOException e) {
      return false;
    }
  }

  private static Path realPath(Path path) {
    try {
      return path.toRealPath();
    } catch (IOException e) {
      return path; // The file has disappeared in the meantime.
    }
  }
}
