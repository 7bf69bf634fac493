package io.mirrorctl.manual;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;

import com.google.common.hash.Hashing;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.zip.ZipEntry;
import java.util.zip.ZipOutputStream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.node.ObjectNode;

/**
 * Tests the notices and the SBOM on small packages. {@code packaging/build} checks the real one.
 */
class PackageContentsTest {
  @TempDir Path home;
  private PackageContents contents;
  private final ObjectNode sbom = new JsonMapper().createObjectNode();

  @BeforeEach
  void createPackage() throws IOException {
    Files.createDirectory(home.resolve("lib"));
    Files.createDirectories(home.resolve("kubernetes/lib"));
    Files.writeString(home.resolve("release"), "JAVA_RUNTIME_VERSION=\"25.0.3+9\"\n");
    contents = new PackageContents(home, home, Path.of("../packaging/notices"));
  }

  @Test
  void theNoticesCoverEveryLibraryAndTheRuntime() throws IOException {
    Files.writeString(home.resolve("NOTICE"), "from the JDK");
    ship("commons-io-1.jar", "META-INF/NOTICE.txt");
    ship("netty-common-1.jar", "io/netty/License.class");
    ship("mirror-core-1.jar", "A.class");

    assertThat(ThirdPartyNotices.of(contents))
        .contains("25.0.3+9", "from the JDK", "in commons-io-1.jar", "netty-common-1.jar")
        .contains(Files.readString(contents.notices().resolve("netty.txt")).strip())
        .doesNotContain("in netty-common-1.jar", "mirror-core");
  }

  @Test
  void aLibraryNeedsARowAndTheTextOfItsLicense() throws IOException {
    for (String name : new String[] {"unknown-1.jar", "slf4j-api-1.jar"}) {
      Path jar = ship(name, "A.class");
      assertThatIllegalStateException()
          .isThrownBy(() -> ThirdPartyNotices.of(contents))
          .withMessageContaining(name);
      Files.delete(jar);
    }
  }

  @Test
  void theSbomGainsTheRuntimeAndTheCommit() throws IOException {
    list(ship("guava-1.jar", "A.class"), "Apache-2.0");

    PackageSbom.complete(sbom, contents, "0.5.0+1.gab");

    assertThat(sbom.at("/components/1/version").asString()).isEqualTo("25.0.3+9");
    assertThat(sbom.at("/metadata/component/properties/0/value").asString())
        .isEqualTo("0.5.0+1.gab");
  }

  @Test
  void theSbomGainsTheDriverAndListsEachSharedLibraryOnce() throws IOException {
    list(ship("guava-1.jar", "A.class"), "Apache-2.0");
    list(ship("../kubernetes/lib/gson-1.jar", "A.class"), "Apache-2.0");
    ship("../kubernetes/lib/mirror-kubernetes-1.jar", "A.class");
    ObjectNode driver = sbom.deepCopy();
    driver.withObject("/metadata/component").put("bom-ref", "driver");
    sbom.withArray("components").remove(1);

    PackageSbom.addDriver(sbom, driver, contents);
    PackageSbom.complete(sbom, contents, "0.5.0");

    assertThat(sbom.findValuesAsString("bom-ref"))
        .containsExactly("guava-1.jar", "driver", "gson-1.jar", "java-runtime");
  }

  @Test
  void theSbomMustListEveryShippedJar() throws IOException {
    ship("guava-1.jar", "A.class");

    assertSbomIsRejected();
  }

  @Test
  void theSbomMustListOnlyShippedJars() throws IOException {
    Path jar = ship("guava-1.jar", "A.class");
    list(jar, "Apache-2.0");
    Files.delete(jar);

    assertSbomIsRejected();
  }

  @Test
  void theSbomMustConfirmTheLicenseInTheNotices() throws IOException {
    list(ship("guava-1.jar", "A.class"), "GPL-3.0-only");

    assertSbomIsRejected();
  }

  private void assertSbomIsRejected() {
    assertThatIllegalStateException()
        .isThrownBy(() -> PackageSbom.complete(sbom, contents, "0.5.0"))
        .withMessageContaining("guava-1.jar");
  }

  private Path ship(String name, String entry) throws IOException {
    Path jar = home.resolve("lib").resolve(name);
    try (var zip = new ZipOutputStream(Files.newOutputStream(jar))) {
      zip.putNextEntry(new ZipEntry(entry));
      zip.write(("in " + name).getBytes(UTF_8));
    }
    return jar;
  }

  private void list(Path jar, String license) throws IOException {
    ObjectNode component = sbom.withArray("components").addObject();
    component.put("purl", jar.getFileName().toString());
    component.put("bom-ref", jar.getFileName().toString());
    component.withArray("licenses").addObject().putObject("license").put("id", license);
    component
        .withArray("hashes")
        .addObject()
        .put("alg", "SHA-256")
        .put("content", Hashing.sha256().hashBytes(Files.readAllBytes(jar)).toString());
  }
}
