package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.Mirror;
import io.mirrorctl.dlm.LockHandle;
import io.mirrorctl.dlm.LockManager;
import io.mirrorctl.dlm.Locks;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import java.io.IOException;
import java.lang.reflect.Executable;
import java.lang.reflect.Modifier;
import java.lang.reflect.Type;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/**
 * Tests that the documentation of each package declares its API, and that programs encounter only
 * API types.
 */
class ApiPagesTest {
  private static final Pattern OURS = Pattern.compile("(io\\.mirrorctl[a-z.]*)\\.([A-Z][\\w$]*)");
  private static final List<Class<?>> ENTRY_POINTS =
      List.of(
          MirrorNode.class,
          TestCluster.class,
          NodeConfig.class,
          ClusterConfig.class,
          LocalMirror.class,
          Mirror.class,
          LockManager.class,
          Locks.class,
          LockHandle.class);

  private static List<Path> packages() throws IOException {
    try (Stream<Path> all = Files.walk(Path.of(".."))) {
      return all.filter(path -> path.toString().matches("\\.\\./mirror-\\w+/src/main/java/.*"))
          .filter(path -> path.toString().endsWith(".java"))
          .map(Path::getParent)
          .distinct()
          .toList();
    }
  }

  private static String page(Path directory) throws IOException {
    Path page = directory.resolve("package-info.java");
    assertThat(page).exists();
    return Files.readString(page).replaceAll("\\s+\\*\\s+", " ");
  }

  @Test
  void everyPackageDeclaresItsApi() throws IOException {
    List<Path> packages = packages();
    assertThat(packages).hasSizeGreaterThan(20);
    for (Path directory : packages) {
      assertThat(page(directory))
          .as(directory.toString())
          .containsAnyOf("<p>API: ", "<p>Not API: may change in any release.");
    }
  }

  @Test
  void entryPointsAcceptAndReturnOnlyApiTypes() throws IOException {
    var met = new TreeSet<String>();
    for (Class<?> entryPoint : ENTRY_POINTS) {
      Stream.of(entryPoint.getConstructors(), entryPoint.getMethods())
          .flatMap(Arrays::stream)
          .filter(one -> Modifier.isPublic(one.getModifiers()))
          .flatMap(ApiPagesTest::types)
          .forEach(type -> met.add(type.getTypeName()));
    }
    List<Path> packages = packages();
    var missing = new TreeSet<String>();
    int checked = 0;
    for (String type : met) {
      Matcher ours = OURS.matcher(type);
      while (ours.find()) {
        Path directory =
            packages.stream()
                .filter(path -> path.endsWith(ours.group(1).replace('.', '/')))
                .findFirst()
                .orElseThrow();
        String name = ours.group(2).replace('$', '.');
        String outer = name.substring(0, (name + ".").indexOf('.'));
        String page = page(directory);
        if (Stream.of("<p>API: all", "{@link " + name + "}", "{@link " + outer + "}")
            .noneMatch(page::contains)) {
          missing.add(ours.group());
        }
        checked++;
      }
    }
    assertThat(checked).isGreaterThan(20);
    assertThat(missing).isEmpty();
  }

  private static Stream<Type> types(Executable method) {
    return Stream.concat(
        Stream.of(method.getGenericParameterTypes()),
        Stream.of(method.getAnnotatedReturnType().getType()));
  }
}
