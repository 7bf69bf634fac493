package io.mirrorctl.core;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The large packages list their classes or subpackages in {@code package-info.java}. */
class PackageInfoTest {
  private static final Pattern NAME = Pattern.compile("\\{@code[\\s*]+([A-Z]\\w+)}");

  private static final Pattern PACKAGE = Pattern.compile("\\{@code[\\s*]+([a-z]+)}");

  @ParameterizedTest
  @ValueSource(strings = "block")
  void packageInfoListsExactlyTheClassesOfItsPackage(String name) throws IOException {
    Path directory = Path.of("src/main/java/io/mirrorctl/core", name);
    String map = Files.readString(directory.resolve("package-info.java"));
    List<String> named = NAME.matcher(map).results().map(found -> found.group(1)).toList();
    try (Stream<Path> files = Files.list(directory)) {
      List<String> classes =
          files
              .map(file -> file.getFileName().toString().replace(".java", ""))
              .filter(file -> !file.equals("package-info"))
              .toList();
      assertThat(named).as("package-info.java of " + name).hasSameElementsAs(classes);
    }
  }

  @Test
  void theOverviewOfTheArrayNamesEveryInternalPackageAndNoOther() throws IOException {
    Path directory = Path.of("src/main/java/io/mirrorctl/core/array");
    String overview = Files.readString(directory.resolve("package-info.java"));
    List<String> named =
        PACKAGE
            .matcher(overview.substring(overview.indexOf("<ol>")))
            .results()
            .map(found -> found.group(1))
            .toList();
    try (Stream<Path> packages = Files.list(directory.resolve("internal"))) {
      assertThat(named)
          .hasSameElementsAs(packages.map(path -> path.getFileName().toString()).toList());
    }
  }
}
