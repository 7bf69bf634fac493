package io.mirrorctl.manual;

import static com.google.common.base.Preconditions.checkState;

import com.google.common.hash.Hashing;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.node.ObjectNode;

/**
 * A build tool that turns Maven's CycloneDX SBOMs of mirror-cli and mirror-kubernetes into the SBOM
 * of a package. It verifies that the components are exactly the shipped jars, and adds what Maven
 * does not know: the Java runtime and the commit.
 */
public final class PackageSbom {
  private static final String RUNTIME_REFERENCE = "java-runtime";

  private PackageSbom() {}

  /**
   * Writes the SBOM.
   *
   * @param arguments the program's directory, the JDK, {@code packaging/notices}, Maven's two
   *     SBOMs, the identity of the build, and the output
   */
  public static void main(String[] arguments) throws IOException {
    var json = new JsonMapper();
    var sbom = (ObjectNode) json.readTree(Path.of(arguments[3]));
    PackageContents contents = PackageContents.of(arguments);
    addDriver(sbom, json.readTree(Path.of(arguments[4])), contents);
    complete(sbom, contents, arguments[5]);
    json.writerWithDefaultPrettyPrinter().writeValue(Path.of(arguments[6]), sbom);
  }

  /** Adds the CSI driver, and the libraries that only it uses. */
  static void addDriver(ObjectNode sbom, JsonNode driverSbom, PackageContents contents)
      throws IOException {
    Set<String> known = new HashSet<>(sbom.findValuesAsString("bom-ref"));
    var driver = (ObjectNode) driverSbom.at("/metadata/component");
    // Maven has no checksum of the module that an SBOM describes.
    for (Path jar : contents.jars()) {
      if (jar.getFileName().toString().startsWith("mirror-kubernetes-")) {
        driver.putArray("hashes").addObject().put("alg", "SHA-256").put("content", sha256(jar));
      }
    }
    Stream.concat(Stream.of(driver), driverSbom.path("components").valueStream())
        .filter(component -> !known.contains(component.path("bom-ref").asString()))
        .forEach(sbom.withArray("components")::add);
    driverSbom
        .path("dependencies")
        .valueStream()
        .filter(dependency -> !known.contains(dependency.path("ref").asString()))
        .forEach(sbom.withArray("dependencies")::add);
  }

  static void complete(ObjectNode sbom, PackageContents contents, String build) throws IOException {
    verify(sbom, contents);
    // Maven's serial number identifies the document before these changes.
    sbom.remove("serialNumber");
    // A dependency that is optional for programs that embed mirror-cli is part of the package.
    sbom.path("components").forEach(jar -> ((ObjectNode) jar).put("scope", "required"));
    ObjectNode program = sbom.withObject("/metadata/component");
    program.withArray("properties").addObject().put("name", "mirrorctl:build").put("value", build);
    sbom.withArray("components")
        .addObject()
        .put("type", "platform")
        .put("bom-ref", RUNTIME_REFERENCE)
        .put("publisher", contents.runtime("IMPLEMENTOR"))
        .put("name", "openjdk")
        .put("version", contents.runtime("JAVA_RUNTIME_VERSION"))
        .put("scope", "required")
        .withArray("licenses")
        .addObject()
        .put("expression", "GPL-2.0-only WITH Classpath-exception-2.0");
    for (JsonNode dependency : sbom.path("dependencies")) {
      if (dependency.path("ref").equals(program.path("bom-ref"))) {
        ((ObjectNode) dependency).withArray("dependsOn").add(RUNTIME_REFERENCE);
      }
    }
  }

  private static void verify(JsonNode sbom, PackageContents contents) throws IOException {
    Map<String, Path> unlisted = new HashMap<>();
    for (Path jar : contents.jars()) {
      unlisted.put(sha256(jar), jar);
    }
    for (JsonNode component : sbom.path("components")) {
      Path jar = unlisted.remove(sha256(component));
      if (jar == null) {
        throw new IllegalStateException(
            "the SBOM lists %s, but no shipped jar has its checksum; run mvn clean and build again"
                .formatted(component.path("purl")));
      }
      if (PackageContents.isThirdParty(jar)) {
        String license = contents.terms(jar).license();
        checkState(
            component.path("licenses").findValuesAsString("id").contains(license),
            "the license of %s is %s, not %s; correct packaging/notices/libraries",
            jar.getFileName(),
            component.path("licenses"),
            license);
      }
    }
    checkState(
        unlisted.isEmpty(),
        "the SBOM lacks the shipped jars %s; run mvn clean and build again",
        unlisted.values());
  }

  private static String sha256(Path jar) throws IOException {
    return Hashing.sha256().hashBytes(Files.readAllBytes(jar)).toString();
  }

  private static String sha256(JsonNode component) {
    for (JsonNode hash : component.path("hashes")) {
      if (hash.path("alg").asString().equals("SHA-256")) {
        return hash.path("content").asString();
      }
    }
    return "";
  }
}
