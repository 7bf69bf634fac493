package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import japicmp.cmp.JApiCmpArchive;
import japicmp.cmp.JarArchiveComparator;
import japicmp.cmp.JarArchiveComparatorOptions;
import japicmp.model.AccessModifier;
import japicmp.model.JApiClass;
import japicmp.model.JApiCompatibility;
import japicmp.model.JApiHasAccessModifier;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.spi.ToolProvider;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Compares the Java API with that of the latest release, using japicmp. The API consists of the
 * types that the release's own {@code package-info.java} files declare, so removing a type from
 * such a list does not hide a break.
 */
class ApiCompatibilityIT {
  private static final Pattern DECLARATION =
      Pattern.compile("(?s)<p>API: (.*?)(?:<p>|\\*/).*?\npackage ([\\w.]+);");
  private static final Pattern LINK = Pattern.compile("\\{@link[\\s*]+([\\w.]+)}");

  @TempDir Path directory;

  @Test
  void theReleasedApiIsSourceAndBinaryCompatible() throws IOException {
    ReleasedProgram release = ReleasedProgram.of(ReleasedProgram.THIRD);
    List<Path> current =
        Stream.of("core", "dlm", "protocols", "node", "cli")
            .map(module -> Path.of("../mirror-" + module, "target/classes"))
            .toList();
    Predicate<String> isApi = declaredApi(release.sources());

    List<JApiClass> api =
        compare(List.of(release.classes()), current).stream()
            .filter(
                type -> type.getOldClass().isPresent() && isApi.test(type.getFullyQualifiedName()))
            .toList();

    assertThat(api)
        .extracting(JApiClass::getFullyQualifiedName)
        .contains(
            "io.mirrorctl.core.LocalMirror",
            "io.mirrorctl.core.array.ArrayEvent",
            "io.mirrorctl.core.array.Checksums$Verify",
            "io.mirrorctl.node.daemon.ArrayDetail$Member")
        .doesNotContain("io.mirrorctl.core.array.Checksums");
    assertThat(breaks(api)).isEmpty();
  }

  @Test
  void aRemovedConstructorIsABreakingChange() throws IOException {
    List<Path> released = compile("public record Sample(int a) {}");
    List<Path> lost = compile("public record Sample(int a, int b) {}");
    List<Path> kept =
        compile("public record Sample(int a, int b) { public Sample(int a) { this(a, 0); } }");

    assertThat(breaks(compare(released, lost)))
        .singleElement()
        .asString()
        .contains("CONSTRUCTOR_REMOVED");
    assertThat(breaks(compare(released, kept))).isEmpty();
  }

  @Test
  void onlyMembersThatProgramsCanAccessAreCompared() throws IOException {
    List<Path> hidden = compile("public class Sample { Sample(int a) {} public Sample() {} }");
    List<Path> visible =
        compile("public class Sample { protected Sample(int a) {} public Sample() {} }");
    List<Path> lost = compile("public class Sample {}");

    assertThat(breaks(compare(hidden, lost))).isEmpty();
    assertThat(breaks(compare(visible, lost))).hasSize(1);
    assertThat(breaks(compare(visible, hidden))).hasSize(1);
  }

  /** Matches the binary names of the declared types and of the types nested in them. */
  private static Predicate<String> declaredApi(Path sources) throws IOException {
    List<String> types = new ArrayList<>();
    try (Stream<Path> files = Files.walk(sources)) {
      for (Path page : files.filter(file -> file.endsWith("package-info.java")).toList()) {
        Matcher declaration = DECLARATION.matcher(Files.readString(page));
        if (!declaration.find()) {
          continue;
        }
        String prefix = declaration.group(2) + ".";
        if (declaration.group(1).startsWith("all")) {
          types.add(Pattern.quote(prefix) + "\\w+");
        }
        LINK.matcher(declaration.group(1))
            .results()
            .forEach(link -> types.add(Pattern.quote(prefix + link.group(1).replace('.', '$'))));
      }
    }
    return Pattern.compile("(" + String.join("|", types) + ")(\\$.*)?").asMatchPredicate();
  }

  private List<JApiClass> compare(List<Path> oldClasses, List<Path> newClasses) throws IOException {
    var options = new JarArchiveComparatorOptions();
    options.setAccessModifier(AccessModifier.PROTECTED);
    options.setNoAnnotations(true);
    options
        .getClassPathEntries()
        .addAll(Splitter.on(File.pathSeparator).splitToList(ReleasedProgram.libraries()));
    List<JApiClass> types =
        new JarArchiveComparator(options).compare(archives(oldClasses), archives(newClasses));
    // The comparator reports all members of a class, regardless of the access modifier above.
    for (JApiClass type : types) {
      type.getConstructors().removeIf(ApiCompatibilityIT::wasInaccessible);
      type.getMethods().removeIf(ApiCompatibilityIT::wasInaccessible);
      type.getFields().removeIf(ApiCompatibilityIT::wasInaccessible);
    }
    return types;
  }

  private static boolean wasInaccessible(JApiHasAccessModifier member) {
    return member
        .getAccessModifier()
        .getOldModifier()
        .filter(old -> old == AccessModifier.PRIVATE || old == AccessModifier.PACKAGE_PROTECTED)
        .isPresent();
  }

  private static List<String> breaks(List<JApiClass> types) {
    return types.stream()
        .filter(ApiCompatibilityIT::isBroken)
        .map(type -> type.getFullyQualifiedName() + ": " + brokenParts(type))
        .toList();
  }

  private static List<String> brokenParts(JApiClass type) {
    return Stream.<List<? extends JApiCompatibility>>of(
            List.of(type, type.getSuperclass()),
            type.getInterfaces(),
            type.getConstructors(),
            type.getMethods(),
            type.getFields())
        .flatMap(List::stream)
        .filter(ApiCompatibilityIT::isBroken)
        .flatMap(part ->
            part.getCompatibilityChanges().stream().map(change -> change.getType() + " in " + part))
        .toList();
  }

  private static boolean isBroken(JApiCompatibility part) {
    return !part.isBinaryCompatible() || !part.isSourceCompatible();
  }

  private List<JApiCmpArchive> archives(List<Path> classDirectories) throws IOException {
    List<JApiCmpArchive> archives = new ArrayList<>();
    for (Path classes : classDirectories) {
      Path jar = Files.createTempFile(directory, "classes", ".jar");
      run("jar", "c0f", jar.toString(), "-C", classes.toString(), ".");
      archives.add(new JApiCmpArchive(jar.toFile(), "0"));
    }
    return archives;
  }

  private List<Path> compile(String source) throws IOException {
    Path classes = Files.createTempDirectory(directory, "sample");
    run(
        "javac",
        "-proc:none",
        Files.writeString(classes.resolve("Sample.java"), source).toString());
    return List.of(classes);
  }

  private static void run(String tool, String... arguments) {
    assertThat(ToolProvider.findFirst(tool).orElseThrow().run(System.out, System.err, arguments))
        .as("exit status of " + tool)
        .isZero();
  }
}
