package io.mirrorctl.node.daemon;

import io.mirrorctl.core.format.NameSyntax;
import org.jspecify.annotations.Nullable;

/**
 * A validator for the names that identify arrays on a node. These names are also used as NBD export
 * names and as command-line arguments.
 */
public final class ArrayNameValidator {

  private ArrayNameValidator() {}

  /** Returns whether the string is a valid array name. */
  public static boolean isValid(String name) {
    return NameSyntax.isValid(name);
  }

  /**
   * Validates and returns the name.
   *
   * @throws IllegalArgumentException if the argument is not a valid array name
   */
  public static String check(@Nullable String name) {
    if (name != null && namesSnapshot(name)) {
      throw new IllegalArgumentException(
          "%1$s names a snapshot, but this command needs an array or a volume; to make a volume from a snapshot, run mirrorctl create NAME --from %1$s"
              .formatted(name));
    }
    if (name == null || !NameSyntax.isValid(name)) {
      throw new IllegalArgumentException(
          "\"%s\" cannot be an array's name: use 1 to 64 letters, digits and . _ : -, starting with a letter or digit"
              .formatted(name));
    }
    return name;
  }

  private static boolean namesSnapshot(String name) {
    int at = name.indexOf('@');
    return at >= 0 && isValid(name.substring(0, at)) && isValid(name.substring(at + 1));
  }
}
