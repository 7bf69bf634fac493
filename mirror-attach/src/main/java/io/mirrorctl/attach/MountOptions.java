package io.mirrorctl.attach;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.block.MountPoint;
import java.util.List;
import java.util.function.Predicate;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;

/** Selects from mount options, which are in the format of {@code mount -o}. */
final class MountOptions {
  /** What the kernel appends to the root of a mount whose directory has been deleted. */
  private static final String DELETED = "//deleted";

  /** A quoted value, such as an SELinux context, can contain commas. */
  private static final Pattern OPTION = Pattern.compile("(?:\"[^\"]*\"|[^,])+");

  /** What the kernel lists about the state and the layout of the data, without being asked to. */
  private static final Pattern OF_DATA =
      Pattern.compile(
          "ro|rw|emergency_ro|shutdown|abort|logbsize=32k|space_cache(=v2)?|(subvol|subvolid|sunit|swidth|stripe)=.*");

  private static final Pattern OF_ANY_TYPE =
      Pattern.compile(
          "ro|rw|defaults|(no)?(suid|dev|exec|atime|diratime|relatime|strictatime|lazytime|user)|nosymfollow"
              + "|a?sync|dirsync|users|owner|group|_netdev|nofail|[xX]-.*|(fs|def|root)?context=.*");

  private MountOptions() {}

  /** Returns the mounted directory within the file system, under the name that it had last. */
  static String rootOf(MountPoint mount) {
    return mount.root().endsWith(DELETED)
        ? mount.root().substring(0, mount.root().length() - DELETED.length())
        : mount.root();
  }

  static boolean isSubvolume(MountPoint mount) {
    return split(mount.options()).contains("subvol=" + mount.root());
  }

  /** Returns the options of a mount that also apply to other data of the same type. */
  static String settingsOf(MountPoint mount) {
    String own = select(mount.options(), OF_DATA.asMatchPredicate().negate());
    return own.isEmpty() ? mount.flags() : own + "," + mount.flags();
  }

  /** Returns the option that identifies a mount's Btrfs subvolume, or an empty string. */
  static String subvolumeIdOf(MountPoint mount) {
    return select(mount.options(), option -> option.startsWith("subvolid="));
  }

  /** Omits the ID of a Btrfs subvolume whose name is given too, because the two must match. */
  static String preferringSubvolumeName(String options) {
    boolean hasName = split(options).stream().anyMatch(option -> option.startsWith("subvol="));
    return select(options, option -> !hasName || !option.startsWith("subvolid="));
  }

  /** Returns the options that every type of file system accepts. */
  static String generic(String options) {
    return select(options, OF_ANY_TYPE.asMatchPredicate());
  }

  /** Returns the options that {@link #generic} omits. */
  static String specific(String options) {
    return select(options, OF_ANY_TYPE.asMatchPredicate().negate());
  }

  private static String select(String options, Predicate<String> wanted) {
    return split(options).stream().filter(wanted).collect(joining(","));
  }

  private static List<String> split(String options) {
    return OPTION.matcher(options).results().map(MatchResult::group).toList();
  }
}
