package io.mirrorctl.planted;

import static com.google.common.base.Preconditions.checkState;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.Seeds;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * A bug to be put into the product's source, to see whether the simulation finds it.
 *
 * @param name short; one with a letter and a number also stands at tests that find the bug
 * @param what it does wrong
 * @param patches all of them together are the bug
 * @param harmless why no life can show it, if there is a reason
 */
public record PlantedBug(String name, String what, List<Patch> patches, Optional<String> harmless) {

  /**
   * A change of one class.
   *
   * @param file below io/mirrorctl in the main sources of the module to which it belongs
   * @param right what stands there; once, white space apart
   * @param wrong what is put in its place
   */
  public record Patch(String file, String right, String wrong) {}

  /** What did not hold in a life. */
  public record Finding(String profile, long seed, String what) {}

  /** The same, with one more change. */
  public PlantedBug with(String file, String right, String wrong) {
    List<Patch> all =
        ImmutableList.<Patch>builder().addAll(patches).add(new Patch(file, right, wrong)).build();
    return new PlantedBug(name, what, all, harmless);
  }

  /** The same, with which nodes wait for ever: a life is over when they have for a while. */
  public PlantedBug hanging() {
    return with(
        "dlm/simulation/World",
        "PATIENCE = Duration.ofMinutes(10);",
        "PATIENCE = Duration.ofMinutes(3);");
  }

  /** The same, of which no life can show anything. */
  public PlantedBug harmlessAs(String reason) {
    return new PlantedBug(name, what, patches, Optional.of(reason));
  }

  /** Whether this build looks for it. Either way, fails if the source has no place for it. */
  public boolean isSought() throws IOException {
    for (String file : files()) {
      String _ = source(file);
    }
    return Seeds.has(name);
  }

  /** The files that have the bug in them. */
  public List<String> files() {
    return patches.stream().map(Patch::file).distinct().toList();
  }

  /** One of these files, with the bug in it. */
  public String source(String file) throws IOException {
    String top = file.substring(0, file.indexOf('/'));
    String module =
        switch (top) {
          case "core", "dlm" -> "mirror-" + top;
          case "node" -> "mirror-node";
          default -> "mirror-protocols";
        };
    Path path = Path.of("..", module, "src/main/java/io/mirrorctl", file + ".java");
    String source = Files.readString(path);
    for (Patch patch : patches) {
      if (patch.file().equals(file)) {
        source = planted(source, patch);
      }
    }
    return source;
  }

  private String planted(String source, Patch patch) {
    Matcher place =
        Pattern.compile(
                Arrays.stream(patch.right().strip().split("\\s+"))
                    .map(Pattern::quote)
                    .collect(Collectors.joining("\\s+")))
            .matcher(source);
    checkState(
        place.find(), "%s: %s has changed: it has no \"%s\"", name, patch.file(), patch.right());
    String planted =
        source.substring(0, place.start()) + patch.wrong() + source.substring(place.end());
    checkState(!place.find(), "%s: %s has more than one \"%s\"", name, patch.file(), patch.right());
    return planted;
  }

  @Override
  public String toString() {
    return name;
  }
}
