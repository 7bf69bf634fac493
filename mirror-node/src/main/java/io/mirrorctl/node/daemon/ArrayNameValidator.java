package io.mirrorctl.node.daemon;

import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/**
 * A validator for the names that identify arrays on a node. These names are also used as NBD export
 * names and as command-line arguments.
 */
public final class ArrayNameValidator {
  private static final Pattern NAME = Pattern.compile("[A-Za-z0-9][A-Za-z0-9._:-]{0,63}");
  private static final Pattern SNAPSHOT = Pattern.compile(NAME.pattern() + "@" + NAME.pattern());

  private ArrayNameValidator() {}

  /** Returns whether the string is a valid array name. */
  public static boolean isValid(String name) {
    return NAME.matcher(name).matches();
  }

  /**
   * Validates and returns the name.
   *
   * @throws IllegalArgumentException if the argument is not a valid array name
   */
  public static String check(@Nullable String name) {
    if (name != null && SNAPSHOT.matcher(name).matches()) {
      throw new IllegalArgumentException(
          "%1$s names a snapshot, but this command needs an array or a volume; to make a volume from a snapshot, run mirrorctl create NAME --from %1$s"
              .formatted(name));
    }
    if (name == null || !NAME.matcher(name).matches()) {
      throw new IllegalArgumentException(
          "\"%s\" cannot be an array's name: use 1 to 64 letters, digits and . _ : -, starting with a letter or digit"
              .formatted(name));
    }
    return name;
  }
}
