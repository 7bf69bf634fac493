package io.mirrorctl.architecture;

import static com.tngtech.archunit.core.domain.JavaClass.Predicates.assignableTo;
import static com.tngtech.archunit.core.domain.JavaClass.Predicates.resideInAPackage;
import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.classes;
import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.noClasses;
import static com.tngtech.archunit.library.dependencies.SlicesRuleDefinition.slices;

import com.google.common.collect.ImmutableList;
import com.tngtech.archunit.core.domain.JavaClass;
import com.tngtech.archunit.library.dependencies.SliceAssignment;
import com.tngtech.archunit.library.dependencies.SliceIdentifier;
import java.nio.channels.AsynchronousServerSocketChannel;
import java.nio.channels.AsynchronousSocketChannel;
import java.nio.channels.NetworkChannel;
import java.nio.channels.SelectableChannel;
import java.nio.channels.Selector;
import java.util.List;

/** The dependency rules of the engine. See the map in ARCHITECTURE.md. */
public final class CoreRules {
  /** The packages of the engine. Each may use only itself and the packages before it. */
  static final List<String> LAYERS =
      List.of(
          "env",
          "block",
          "format",
          "bitmap",
          "checksum",
          "pool",
          "readd",
          "array",
          "copy",
          "resync",
          "simulation");

  private CoreRules() {}

  /**
   * Returns the rules of mirror-core.
   *
   * @param root the parent package of {@code core}
   */
  public static List<Rule> under(String root) {
    String core = root + ".core.";
    var rules = ImmutableList.<Rule>builder();
    for (int i = 0; i < LAYERS.size() - 1; i++) {
      String[] higher =
          LAYERS.stream().skip(i + 1).map(l -> core + l + "..").toArray(String[]::new);
      rules.add(
          new Rule(
              "core." + LAYERS.get(i) + " does not use the layers above it",
              noClasses()
                  .that()
                  .resideInAPackage(core + LAYERS.get(i) + "..")
                  .should()
                  .dependOnClassesThat()
                  .resideInAnyPackage(higher)));
    }
    String[] known = LAYERS.stream().map(l -> core + l + "..").toArray(String[]::new);
    return rules
        .add(
            new Rule(
                "every class of core belongs to a layer",
                classes()
                    .that()
                    .resideInAPackage(core + ".")
                    .and()
                    .doNotHaveFullyQualifiedName(core + "LocalMirror")
                    .and()
                    .doNotHaveFullyQualifiedName(core + "Mirror")
                    .and()
                    .haveNameNotMatching(
                        core + "(ApiOptionNames|DiskInspectionResult|NodeMirrorAssembler)(\\$.*)?")
                    .and()
                    .doNotHaveSimpleName("package-info")
                    .should()
                    .resideInAnyPackage(known)))
        .addAll(new ArrayRules(root).rules())
        .add(noCoreCycles(root))
        .add(
            new Rule(
                "core uses the JDK and Guava only",
                classes()
                    .that()
                    .resideInAPackage(core + ".")
                    .should()
                    .onlyDependOnClassesThat()
                    .resideInAnyPackage(
                        core + ".",
                        "java..",
                        "com.sun.nio.file", // ExtendedOpenOption, for direct I/O
                        "com.google.common..",
                        "org.jspecify.annotations", // Guava depends on it.
                        "com.google.errorprone.annotations..")))
        .add(
            new Rule(
                "core opens no sockets",
                noClasses()
                    .that()
                    // It uses a URI, the only way to build a path from arbitrary bytes.
                    .doNotHaveFullyQualifiedName(core + "block.MountPoint")
                    .and()
                    .resideInAPackage(core + ".")
                    .should()
                    .dependOnClassesThat(
                        resideInAPackage("java.net..")
                            .or(assignableTo(NetworkChannel.class))
                            .or(assignableTo(SelectableChannel.class))
                            .or(assignableTo(AsynchronousSocketChannel.class))
                            .or(assignableTo(AsynchronousServerSocketChannel.class))
                            .or(assignableTo(Selector.class)))))
        .add(
            new Rule(
                "only core.block uses channels",
                noClasses()
                    .that()
                    .resideInAPackage(core + ".")
                    .and()
                    .resideOutsideOfPackage(core + "block..")
                    .should()
                    .dependOnClassesThat()
                    .resideInAPackage("java.nio.channels..")))
        .add(EnvRules.time(root, "core"))
        .add(EnvRules.parking(root, "core"))
        .add(EnvRules.randomness(root, "core"))
        .add(EnvRules.threads(root, "core"))
        .build();
  }

  /** Checks packages as {@link #noCycles} does, but separates the two layers of {@code array}. */
  private static Rule noCoreCycles(String root) {
    String core = root + ".core.";
    var array = new ArrayRules(root);
    var packages =
        new SliceAssignment() {
          @Override
          public SliceIdentifier getIdentifierOf(JavaClass type) {
            if (!type.getPackageName().startsWith(core)) {
              return SliceIdentifier.ignore();
            }
            boolean isContract = array.layerOf(type).equals(ArrayRules.CONTRACT);
            return SliceIdentifier.of(
                isContract ? "array (contract)" : type.getPackageName().substring(core.length()));
          }

          @Override
          public String getDescription() {
            return "the packages of core";
          }
        };
    return new Rule(
        "packages of core do not use each other in a circle",
        slices().assignedFrom(packages).should().beFreeOfCycles());
  }

  static Rule noCycles(String root, String module) {
    return new Rule(
        "packages of " + module + " do not use each other in a circle",
        slices().matching(root + "." + module + ".(**)").should().beFreeOfCycles());
  }
}
