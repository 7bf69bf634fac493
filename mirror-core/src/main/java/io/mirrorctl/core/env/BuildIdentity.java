package io.mirrorctl.core.env;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.util.Arrays;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The version and the commit from which a program was built. Processes exchange it as one text,
 * such as {@code 0.5.0+20261230061456.g94472b2d5abc}, which {@code packaging/build-identity}
 * defines. Any text is accepted, and one in another form is an unknown build.
 *
 * @param text the identity as it is exchanged and printed
 */
public record BuildIdentity(String text) {
  /** A build that does not know its version, such as one from an IDE. */
  public static final BuildIdentity UNKNOWN = new BuildIdentity("unknown");

  /**
   * The system property that overrides the identity in the jar. The launcher sets it in a source
   * checkout, where a new commit does not require a new build.
   */
  public static final String PROPERTY = "mirrorctl.build";

  private static final Pattern FORM =
      Pattern.compile(
          "(?<version>(?<numbers>\\d{1,9}\\.\\d{1,9}\\.\\d{1,9})(?<preview>-[\\w.]+)?)"
              + "(\\+(?<time>\\d{14})\\.g(?<commit>[0-9a-f]+)(?<dirty>\\.dirty)?)?");

  private static final BuildIdentity CURRENT = load();

  /** Returns the build that this process runs, even if another one has been installed since. */
  public static BuildIdentity current() {
    return CURRENT;
  }

  /** Returns the version without the commit, such as {@code 0.5.0}. */
  public Optional<String> version() {
    return part("version");
  }

  /** Returns the abbreviated commit. A program that embeds the libraries knows only the version. */
  public Optional<String> commit() {
    return part("commit");
  }

  /** Returns whether the sources had uncommitted changes. Equal dirty builds may still differ. */
  public boolean isDirty() {
    return part("dirty").isPresent();
  }

  /**
   * Returns whether this build is known to precede {@code other}. Versions are compared first, and
   * then the times of the commits. A commit precedes its own dirty builds. The result is false in
   * both directions if a part that would decide is unknown.
   */
  public boolean isOlderThan(BuildIdentity other) {
    if (version().isEmpty() || other.version().isEmpty()) {
      return false;
    }
    int order = Arrays.compare(numbers(), other.numbers());
    if (order == 0) {
      order = Boolean.compare(part("preview").isEmpty(), other.part("preview").isEmpty());
    }
    if (order != 0 || commit().isEmpty() || other.commit().isEmpty()) {
      return order < 0;
    }
    if (commit().equals(other.commit())) {
      return !isDirty() && other.isDirty();
    }
    return part("time").orElseThrow().compareTo(other.part("time").orElseThrow()) < 0;
  }

  @Override
  public String toString() {
    return text;
  }

  private int[] numbers() {
    return Arrays.stream(part("numbers").orElseThrow().split("\\."))
        .mapToInt(Integer::parseInt)
        .toArray();
  }

  private Optional<String> part(String name) {
    Matcher matcher = FORM.matcher(text);
    return matcher.matches() ? Optional.ofNullable(matcher.group(name)) : Optional.empty();
  }

  /**
   * Only the jar of mirror-cli records the commit, because Maven recompiles every module that
   * depends on a changed jar.
   */
  private static BuildIdentity load() {
    return Optional.ofNullable(System.getProperty(PROPERTY))
        .or(() -> resourceLine("/META-INF/mirrorctl-build", ""))
        .or(() ->
            resourceLine("/META-INF/maven/io.mirrorctl/mirror-core/pom.properties", "version="))
        .map(BuildIdentity::new)
        .filter(build -> build.version().isPresent())
        .orElse(UNKNOWN);
  }

  /** Returns the rest of the first line of a resource that starts with {@code prefix}. */
  private static Optional<String> resourceLine(String resource, String prefix) {
    try (InputStream in = BuildIdentity.class.getResourceAsStream(resource)) {
      return (in == null ? "" : new String(in.readAllBytes(), UTF_8))
          .lines()
          .filter(line -> line.startsWith(prefix))
          .map(line -> line.substring(prefix.length()))
          .findFirst();
    } catch (IOException e) {
      return Optional.empty();
    }
  }
}
