package io.mirrorctl.planted;

import static com.google.common.base.Preconditions.checkState;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.Checkout;
import java.io.IOException;
import java.nio.file.Files;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * A deliberate bug, defined as patches to the product's source. Planting it shows whether a
 * simulation ({@link SeedSearch}) or a test ({@link #assertFoundBy}) can detect such a bug.
 *
 * @param name unique among all planted bugs
 */
public record PlantedBug(String name, List<Patch> patches) {
  private static final Pattern TOKEN = Pattern.compile("\\w+|\\S");

  /** Whether bugs are only checked and reported for {@code .ci/planted check}, and not planted. */
  static final boolean DRY_RUN = Boolean.getBoolean("planted.dryRun");

  /**
   * A change to one class.
   *
   * @param file its path below io/mirrorctl in the main or test sources, without the extension
   * @param original text that occurs exactly once in the file, ignoring differences in white space
   * @param replacement the replacement
   */
  public record Patch(String file, String original, String replacement) {}

  /** Returns a bug that consists of one {@link Patch}. */
  public static PlantedBug of(String name, String file, String original, String replacement) {
    return new PlantedBug(name, List.of(new Patch(file, original, replacement)));
  }

  /** Returns this bug with one more patch. */
  public PlantedBug with(String file, String original, String replacement) {
    List<Patch> all =
        ImmutableList.<Patch>builder()
            .addAll(patches)
            .add(new Patch(file, original, replacement))
            .build();
    return new PlantedBug(name, all);
  }

  /** Returns this bug with a shorter liveness timeout, so that a hang is detected sooner. */
  public PlantedBug withShortTimeout() {
    return with(
        "cluster/simulation/SimulatedCluster",
        "AWAIT_TIMEOUT = Duration.ofMinutes(10);",
        "AWAIT_TIMEOUT = Duration.ofMinutes(3);");
  }

  /**
   * Asserts that a test fails when this bug is planted.
   *
   * @param test {@code package.Class#method}, relative to io.mirrorctl
   * @param symptom text that the failure must contain
   */
  public void assertFoundBy(String test, String symptom)
      throws IOException, ReflectiveOperationException {
    if (DRY_RUN) {
      checkPatches();
      var _ = PlantedClasses.select(PlantedBug.class.getClassLoader(), test);
    } else {
      assertThat(PlantedClasses.failuresOf(this, test, symptom))
          .as("failures of %s with the planted bug \"%s\"", test, name)
          .anyMatch(failure -> failure.contains(symptom), "contains " + symptom);
    }
    PlantedBugDetectionTable.report(this, test);
  }

  /** Throws if a patch no longer matches its file. */
  void checkPatches() throws IOException {
    for (String file : files()) {
      String _ = source(file);
    }
  }

  /** Returns the files that the bug modifies. */
  public List<String> files() {
    return patches.stream().map(Patch::file).distinct().toList();
  }

  /** Returns the source of one of these files with the bug applied. */
  public String source(String file) throws IOException {
    String source = Files.readString(Checkout.sourceOf(file));
    for (Patch patch : patches) {
      if (patch.file().equals(file)) {
        source = applyPatch(source, patch);
      }
    }
    return source;
  }

  private String applyPatch(String source, Patch patch) {
    Matcher matcher =
        Pattern.compile(
                TOKEN
                    .matcher(patch.original())
                    .results()
                    .map(token -> Pattern.quote(token.group()))
                    .collect(Collectors.joining("\\s*")))
            .matcher(source);
    checkState(
        matcher.find(),
        "%s: %s has changed: it has no \"%s\"",
        name,
        patch.file(),
        patch.original());
    String planted =
        source.substring(0, matcher.start())
            + patch.replacement()
            + source.substring(matcher.end());
    checkState(
        !matcher.find(), "%s: %s has more than one \"%s\"", name, patch.file(), patch.original());
    return planted;
  }

  @Override
  public String toString() {
    return name;
  }
}
