package io.mirrorctl.it;

import static io.mirrorctl.it.ReleasedProgram.FIRST;
import static io.mirrorctl.it.ReleasedProgram.FOURTH;
import static io.mirrorctl.it.ReleasedProgram.SECOND;
import static io.mirrorctl.it.ReleasedProgram.THIRD;
import static japicmp.model.JApiCompatibilityChangeType.METHOD_ABSTRACT_ADDED_IN_IMPLEMENTED_INTERFACE;
import static java.util.stream.Collectors.joining;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import japicmp.cmp.JApiCmpArchive;
import japicmp.cmp.JarArchiveComparator;
import japicmp.cmp.JarArchiveComparatorOptions;
import japicmp.model.AccessModifier;
import japicmp.model.JApiBehavior;
import japicmp.model.JApiClass;
import japicmp.model.JApiCompatibility;
import japicmp.model.JApiField;
import japicmp.model.JApiHasAccessModifier;
import japicmp.model.JApiMethod;
import japicmp.model.JApiParameter;
import java.io.File;
import java.io.IOException;
import java.lang.reflect.Modifier;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Predicate;
import java.util.jar.JarEntry;
import java.util.jar.JarOutputStream;
import java.util.spi.ToolProvider;
import java.util.stream.Stream;
import javassist.CtClass;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Compares the Java API with that of each release, using japicmp. The API is the {@link ApiSurface}
 * of the types that the release's own {@code package-info.java} files declare, so removing a type
 * from such a list does not hide a break.
 */
class ApiCompatibilityIT {
  /**
   * The wiring between the engine and the cluster, which signatures of the API mention but programs
   * do not use. These types and the types nested in them may change in any release.
   */
  private static final Set<String> WIRING =
      Set.of(
          // The array and the cluster call each other through these interfaces.
          "io.mirrorctl.core.array.ArrayControl",
          "io.mirrorctl.core.array.ClusterPort",
          // The resync thread runs these under the cluster's locks. Some have had several names.
          "io.mirrorctl.core.array.internal.sync.SyncCopyPass",
          "io.mirrorctl.core.array.SyncPass",
          "io.mirrorctl.core.array.SyncWork$Pass",
          "io.mirrorctl.core.array.internal.integrity.BackgroundChecksumUpdater",
          "io.mirrorctl.core.array.ChecksumWork",
          // These connect AutomaticReAdd to its array, and to the cluster's records and disks.
          "io.mirrorctl.core.array.internal.membership.MemberSetManager",
          "io.mirrorctl.core.array.internal.management.ReAddCommands",
          "io.mirrorctl.core.array.internal.management.DiskFailureRecordUpdater",
          "io.mirrorctl.core.readd.DiskFailureRecordStore",
          "io.mirrorctl.core.readd.DiskLocator");

  private static final List<Path> CURRENT =
      Stream.of("core", "dlm", "protocols", "node", "cli")
          .map(module -> Path.of("../mirror-" + module, "target/classes"))
          .toList();

  @TempDir Path directory;

  @Tag("slow")
  @Test
  void theApiOfTheLatestReleaseIsSourceAndBinaryCompatible() throws IOException {
    ReleasedProgram release = ReleasedProgram.of(ReleasedProgram.FIFTH);

    assertThat(breaks(release.classes(), ApiSurface.declaredIn(release.sources()), CURRENT))
        .isEmpty();
  }

  @Tag("slow")
  @Test
  void theApiOfTheFourthReleaseIsSourceAndBinaryCompatible() throws IOException {
    ReleasedProgram release = ReleasedProgram.of(FOURTH);
    Predicate<String> isDeclared = ApiSurface.declaredIn(release.sources());

    assertThat(ApiSurface.of(release.classes(), isDeclared, ApiCompatibilityIT::isWiring))
        .contains(
            "io.mirrorctl.core.LocalMirror",
            "io.mirrorctl.core.array.ArrayEvent",
            "io.mirrorctl.core.array.Checksums$Verify",
            "io.mirrorctl.node.daemon.ArrayDetail$Member",
            "io.mirrorctl.dlm.member.JoinResult$Joined",
            "io.mirrorctl.dlm.lock.LockTable",
            "io.mirrorctl.dlm.lock.LockOwner")
        .doesNotContain(
            "io.mirrorctl.core.array.ArrayControl",
            "io.mirrorctl.core.format.Superblock",
            "io.mirrorctl.node.daemon.NodeRequest$Stop");
    assertThat(breaks(release.classes(), isDeclared, CURRENT)).isEmpty();
  }

  @Tag("slow")
  @Test
  void theApiOfTheEarlierReleasesHasExactlyTheListedDifferences() throws IOException {
    Set<String> found = new TreeSet<>();
    for (String commit : List.of(SECOND, THIRD)) {
      ReleasedProgram release = ReleasedProgram.of(commit);
      found.addAll(breaks(release.classes(), ApiSurface.declaredIn(release.sources()), CURRENT));
    }
    // The first release declared no API; the second one declared which of its types were API. That
    // release kept NodeRequest only as the enclosing type of NodeRequest.Assemble.
    ReleasedProgram second = ReleasedProgram.of(SECOND);
    Predicate<String> isDeclared =
        ApiSurface.declaredIn(second.sources())
            .and(type -> Files.exists(second.classes().resolve(ApiSurface.classFile(type))))
            .and(type -> !type.equals("io.mirrorctl.cli.daemon.NodeRequest"));
    found.addAll(breaks(ReleasedProgram.of(FIRST).classes(), isDeclared, CURRENT));

    assertThat(found)
        .containsExactlyInAnyOrderElementsOf(
            Files.readAllLines(Path.of("src/test/resources/released/api-differences.txt")).stream()
                .filter(line -> !line.isEmpty() && !line.startsWith("#"))
                .toList());
  }

  @Test
  void aRemovedConstructorIsABreakingChange() throws IOException {
    Path released = compile("public record Sample(int a) {}");
    Path lost = compile("public record Sample(int a, int b) {}");
    Path kept =
        compile("public record Sample(int a, int b) { public Sample(int a) { this(a, 0); } }");

    assertThat(breaks(released, lost)).containsExactly("Sample.new(int): CONSTRUCTOR_REMOVED");
    assertThat(breaks(released, kept)).isEmpty();
  }

  @Test
  void anInheritedAbstractMethodIsABreakingChangeUnlessItIsImplemented() throws IOException {
    String outer = "public interface Outer { void run(); }";
    Path released = compile("public interface Sample {}");
    Path open = compile("public interface Sample extends Outer {}", outer);
    Path implemented =
        compile("public interface Sample extends Outer { default void run() {} }", outer);

    assertThat(breaks(released, open))
        .containsExactly("Sample: METHOD_ABSTRACT_ADDED_IN_IMPLEMENTED_INTERFACE");
    assertThat(breaks(released, implemented)).isEmpty();
  }

  @Test
  void onlyMembersThatProgramsCanAccessAreCompared() throws IOException {
    Path hidden = compile("public class Sample { Sample(int a) {} public Sample() {} }");
    Path visible = compile("public class Sample { protected Sample(int a) {} public Sample() {} }");
    Path lost = compile("public class Sample {}");

    assertThat(breaks(hidden, lost)).isEmpty();
    assertThat(breaks(visible, lost)).hasSize(1);
    assertThat(breaks(visible, hidden)).hasSize(1);
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(
      strings = {
        "public interface Sample { Outer.Reached get(); }",
        "public class Sample { public Sample(Outer.Reached[] all) {} }",
        "public interface Sample { void run() throws Outer.Reached; }",
        "public class Sample { protected Outer.Reached field; }",
        "public class Sample extends Outer.Reached {}",
        "public interface Sample extends Comparable<Outer.Reached> {}",
        "public interface Sample { java.util.List<? super Outer.Reached> get(); }",
        "public interface Sample { <T extends Outer.Reached> void put(T value); }",
        "public interface Sample { Outer.Sealed get(); }",
        "public interface Sample { Outer.Indirect get(); }"
      })
  void aBreakInATypeThatADeclaredTypeExposesIsDetected(String sample) throws IOException {
    String outer =
        """
        public interface Outer {
          sealed interface Sealed {}
          interface Indirect { Reached get(); }
          non-sealed class Reached extends Exception implements Sealed { %1$s }
          class Unreached { %1$s }
        }
        """;
    Path released = compile(sample, outer.formatted("public void lost() {}"));
    Path changed = compile(sample, outer.formatted(""));

    assertThat(breaks(released, changed))
        .filteredOn(change -> change.startsWith("Outer"))
        .containsExactly("Outer$Reached.lost(): METHOD_REMOVED");
  }

  private static boolean isWiring(String type) {
    return WIRING.stream().anyMatch(name -> type.equals(name) || type.startsWith(name + "$"));
  }

  private List<String> breaks(Path released, Path changed) throws IOException {
    return breaks(released, "Sample"::equals, List.of(changed));
  }

  /** Returns one line for each incompatible change, in the form {@code Type.member: CHANGE}. */
  private List<String> breaks(Path released, Predicate<String> isDeclared, List<Path> current)
      throws IOException {
    Set<String> api = ApiSurface.of(released, isDeclared, ApiCompatibilityIT::isWiring);
    var options = new JarArchiveComparatorOptions();
    options.setAccessModifier(AccessModifier.PROTECTED);
    options.setNoAnnotations(true);
    options.setClassPathMode(JarArchiveComparatorOptions.ClassPathMode.TWO_SEPARATE_CLASSPATHS);
    options.setOldClassPath(classPath(List.of(released)));
    options.setNewClassPath(classPath(current));
    List<String> breaks = new ArrayList<>();
    for (JApiClass type :
        new JarArchiveComparator(options)
            .compare(archive(List.of(released), api), archive(current, api))) {
      // The comparator reports all members of a class, regardless of the access modifier above.
      type.getConstructors().removeIf(ApiCompatibilityIT::wasInaccessible);
      type.getMethods().removeIf(ApiCompatibilityIT::wasInaccessible);
      type.getFields().removeIf(ApiCompatibilityIT::wasInaccessible);
      if (!isDeclared.test(type.getFullyQualifiedName())) {
        type.getConstructors().removeIf(ApiCompatibilityIT::mentionsWiring);
        type.getMethods().removeIf(ApiCompatibilityIT::mentionsWiring);
      }
      breaks.addAll(brokenParts(type));
    }
    return breaks;
  }

  private static boolean wasInaccessible(JApiHasAccessModifier member) {
    return member
        .getAccessModifier()
        .getOldModifier()
        .filter(old -> old == AccessModifier.PRIVATE || old == AccessModifier.PACKAGE_PROTECTED)
        .isPresent();
  }

  private static boolean mentionsWiring(JApiBehavior member) {
    return member.getParameters().stream().anyMatch(parameter -> isWiring(parameter.getType()))
        || (member instanceof JApiMethod method
            && (isWiring(method.getReturnType().getOldReturnType())
                || method.getReturnType().getOldGenericTypes().stream()
                    .anyMatch(argument -> isWiring(argument.getType()))));
  }

  private static List<String> brokenParts(JApiClass type) {
    String name = simpleName(type.getFullyQualifiedName());
    if (type.getNewClass().isEmpty()) {
      return List.of(name + ": CLASS_REMOVED");
    }
    if (type.getOldClass().orElseThrow().isInterface() != type.getNewClass().get().isInterface()) {
      return List.of(name + ": CLASS_TYPE_CHANGED");
    }
    List<JApiCompatibility> parts = new ArrayList<>(List.of(type, type.getSuperclass()));
    parts.addAll(type.getInterfaces());
    parts.addAll(type.getConstructors());
    parts.addAll(type.getMethods());
    parts.addAll(type.getFields());
    return parts.stream()
        .flatMap(part ->
            changes(part)
                .flatMap(changed -> changed.getCompatibilityChanges().stream())
                .filter(change -> !change.isBinaryCompatible() || !change.isSourceCompatible())
                .filter(change ->
                    change.getType() != METHOD_ABSTRACT_ADDED_IN_IMPLEMENTED_INTERFACE
                        || hasNewAbstractMethod(type))
                .map(change -> name + memberName(part) + ": " + change.getType()))
        .distinct()
        .toList();
  }

  /** Unlike japicmp, takes into account that a default method implements an inherited method. */
  private static boolean hasNewAbstractMethod(JApiClass type) {
    return !abstractMethods(type.getOldClass().orElseThrow())
        .containsAll(abstractMethods(type.getNewClass().orElseThrow()));
  }

  private static List<String> abstractMethods(CtClass type) {
    return Stream.of(type.getMethods())
        .filter(method -> Modifier.isAbstract(method.getModifiers()))
        .map(method -> method.getName() + method.getSignature())
        .toList();
  }

  /** Returns a part of a type together with the elements of its signature. */
  private static Stream<JApiCompatibility> changes(JApiCompatibility part) {
    List<JApiCompatibility> all = new ArrayList<>(List.of(part));
    if (part instanceof JApiBehavior member) {
      all.addAll(member.getParameters());
    }
    if (part instanceof JApiMethod method) {
      all.add(method.getReturnType());
    }
    return all.stream();
  }

  private static String memberName(JApiCompatibility part) {
    return switch (part) {
      case JApiField field -> "." + field.getName();
      case JApiBehavior member ->
          member.getParameters().stream()
              .map(JApiParameter::getType)
              .map(ApiCompatibilityIT::simpleName)
              .collect(
                  joining(
                      ", ",
                      (part instanceof JApiMethod ? "." + member.getName() : ".new") + "(",
                      ")"));
      default -> "";
    };
  }

  private static String simpleName(String type) {
    return type.substring(type.lastIndexOf('.') + 1);
  }

  private static List<String> classPath(List<Path> classDirectories) {
    return Stream.concat(
            classDirectories.stream().map(Path::toString),
            Splitter.on(File.pathSeparator).splitToStream(ReleasedProgram.libraries()))
        .toList();
  }

  /** Returns an archive with those of the given types that exist in the directories. */
  private JApiCmpArchive archive(List<Path> classDirectories, Set<String> types)
      throws IOException {
    Path jar = Files.createTempFile(directory, "classes", ".jar");
    try (var out = new JarOutputStream(Files.newOutputStream(jar))) {
      for (Path classes : classDirectories) {
        for (String file : types.stream().map(ApiSurface::classFile).toList()) {
          if (Files.exists(classes.resolve(file))) {
            out.putNextEntry(new JarEntry(file));
            Files.copy(classes.resolve(file), out);
          }
        }
      }
    }
    return new JApiCmpArchive(jar.toFile(), "0");
  }

  private Path compile(String sample) throws IOException {
    return compile(sample, "interface Outer {}");
  }

  private Path compile(String sample, String outer) throws IOException {
    Path classes = Files.createTempDirectory(directory, "sample");
    String[] arguments = {
      "-proc:none",
      Files.writeString(classes.resolve("Sample.java"), sample).toString(),
      Files.writeString(classes.resolve("Outer.java"), outer).toString()
    };
    assertThat(ToolProvider.findFirst("javac").orElseThrow().run(System.out, System.err, arguments))
        .as("exit status of javac")
        .isZero();
    return classes;
  }
}
