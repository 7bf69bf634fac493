package io.mirrorctl.manual;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.toSet;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.io.Resources;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;

class ApiSurfaceTest {
  private static final Pattern OURS = Pattern.compile("io\\.mirrorctl[a-z.]*\\.[A-Z][\\w$]*");
  private static final List<Class<?>> TYPES = ApiSurface.types();
  private static final List<String> NAMES = TYPES.stream().map(Class::getName).toList();

  /** The API in the form of {@code released/java-api.txt}. */
  private static final List<String> LINES =
      TYPES.stream()
          .flatMap(type ->
              ApiSurface.describe(type).stream()
                  .map(line -> type.getName() + ": " + ApiSurface.unqualified(line)))
          .toList();

  @Test
  void theSignaturesMentionOnlyTypesOfTheApi() {
    List<String> leaks = new ArrayList<>();
    for (Class<?> type : TYPES) {
      for (String line : ApiSurface.describe(type)) {
        if (!NAMES.containsAll(ours(line))) {
          leaks.add(type.getName() + ": " + line);
        }
      }
    }

    assertThat(leaks).as("members that need @Internal, or whose types need @Api").isEmpty();
  }

  @Test
  void noTypeIsInAnInternalPackage() {
    assertThat(NAMES).isNotEmpty().noneMatch(name -> name.contains(".internal."));
  }

  @Test
  void theProgramsOfTheGuideImportOnlyTypesOfTheApi() throws IOException {
    assertThat(ours(Files.readString(Path.of("../docs/java.md")))).isNotEmpty().isSubsetOf(NAMES);
  }

  @Test
  void internalMembersAndUnmarkedNeighborsAreLeftOut() {
    assertThat(ApiSurface.describe(MirrorArray.class))
        .anyMatch(line -> line.endsWith(" status()"))
        .noneMatch(line -> line.contains(" control("));
    assertThat(ApiSurface.describe(NodeConfig.class))
        .noneMatch(line -> line.contains("TargetConfig"));
    assertThat(TYPES)
        .contains(NodeRequest.Assemble.class)
        .doesNotContain(NodeRequest.class, NodeRequest.Stop.class);
  }

  @Test
  void everythingThatWasReleasedIsStillThere() throws IOException {
    assertThat(released()).hasSizeGreaterThan(1000);
    assertThat(released()).filteredOn(line -> !LINES.contains(line)).isEmpty();
  }

  /** A program that implements a released type would no longer compile. */
  @Test
  void noReleasedTypeHasANewAbstractMethod() throws IOException {
    List<String> released = released();
    Set<String> types = released.stream().map(ApiSurfaceTest::typeOf).collect(toSet());

    assertThat(LINES)
        .filteredOn(line -> line.contains(": abstract ") && types.contains(typeOf(line)))
        .isNotEmpty()
        .filteredOn(line -> !released.contains(line))
        .isEmpty();
  }

  private static List<String> released() throws IOException {
    return Resources.readLines(Resources.getResource("released/java-api.txt"), UTF_8).stream()
        .filter(line -> !line.startsWith("#"))
        .toList();
  }

  private static String typeOf(String line) {
    return line.substring(0, line.indexOf(':'));
  }

  private static List<String> ours(String text) {
    return OURS.matcher(text).results().map(MatchResult::group).toList();
  }
}
