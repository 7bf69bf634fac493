package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ArrayListMultimap;
import com.google.common.collect.ListMultimap;
import com.google.common.reflect.ClassPath;
import java.io.IOException;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Tests that the Java members which the manual recommends exist, are public and are current. */
class ApiNamesInManualTest {
  private static final Pattern BLOCK = Pattern.compile("(?ms)^```.*?^```$");
  private static final Pattern CODE = Pattern.compile("`[^`]*`");

  /** Matches {@code Type.member} and {@code variable.method(}. */
  private static final Pattern MEMBER =
      Pattern.compile("(?<![\\w/-])(?=([A-Z][a-z]\\w*|[a-z]+(?=\\.\\w+\\())\\.(\\w+))");

  /** The types of the variables in docs/java.md. */
  private static final Map<String, String> VARIABLES =
      Map.of(
          "locks",
          "Locks",
          "held",
          "LockHandle",
          "leader",
          "LockHandle",
          "mirror",
          "LocalMirror",
          "node",
          "MirrorNode");

  /** The pages that describe the internals, which {@code DocumentReferencesTest} checks. */
  private static final Set<String> INTERNAL =
      Set.of("decisions.md", "evidence.md", "formats.md", "invariants.md", "planted-bugs.md");

  private static final Set<String> FOREIGN_TYPES = Set.of("Channels", "Duration", "System");

  private final ListMultimap<String, ClassPath.ClassInfo> types = ArrayListMultimap.create();

  @Test
  void everyMemberExists() throws IOException {
    for (var type : ClassPath.from(getClass().getClassLoader()).getAllClasses()) {
      if (type.getName().startsWith("io.mirrorctl.")) {
        types.put(type.getSimpleName(), type);
      }
    }
    List<String> missing = new ArrayList<>();
    int found = 0;
    for (Path page : pages()) {
      String prose = BLOCK.matcher(Files.readString(page)).replaceAll("");
      for (MatchResult name :
          CODE.matcher(prose)
              .results()
              .flatMap(code -> MEMBER.matcher(code.group()).results())
              .toList()) {
        String type = VARIABLES.getOrDefault(name.group(1), name.group(1));
        if (exists(type, name.group(2))) {
          found++;
        } else if (!FOREIGN_TYPES.contains(type)) {
          missing.add("%s: %s.%s".formatted(page, type, name.group(2)));
        }
      }
    }

    assertThat(missing).isEmpty();
    assertThat(found).isGreaterThan(40);
  }

  private static List<Path> pages() throws IOException {
    try (Stream<Path> files = Files.walk(Path.of("../docs"))) {
      return files
          .filter(file -> file.toString().endsWith(".md") && !file.startsWith("../docs/protocols"))
          .filter(file -> !INTERNAL.contains(file.getFileName().toString()))
          .toList();
    }
  }

  private boolean exists(String type, String member) {
    return types.get(type).stream()
        .map(ClassPath.ClassInfo::load)
        .flatMap(loaded ->
            Stream.of(
                Stream.of(loaded.getMethods()).map(Method::getName),
                Stream.of(loaded.getFields()).map(Field::getName),
                Stream.of(loaded.getClasses()).map(Class::getSimpleName)))
        .flatMap(names -> names)
        .anyMatch(member::equals);
  }
}
