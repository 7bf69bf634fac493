package io.mirrorctl.it;

import static java.util.Objects.requireNonNullElse;

import com.google.common.base.Suppliers;
import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.block.HostPrerequisites;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Supplier;
import org.testcontainers.DockerClientFactory;

/**
 * The container images for the tests. They are built once from the jar under test, with the
 * commands that users run. A missing Docker Engine is reported as {@linkplain
 * HostPrerequisites#unmet an unmet host requirement}.
 */
final class ContainerImages {
  private static final Path CHECKOUT = Path.of("..").toAbsolutePath().normalize();
  private static final Path TEST_CONTEXT = Path.of("src/test/resources/container");
  private static final String NODE = "mirrorctl-it";
  private static final Supplier<ImmutableMap<String, String>> BUILT =
      Suppliers.memoize(ContainerImages::buildAll);

  private ContainerImages() {}

  /** Returns the image names, keyed by the variables that compose files use for them. */
  static ImmutableMap<String, String> built() {
    return BUILT.get();
  }

  private static ImmutableMap<String, String> buildAll() {
    if (!DockerClientFactory.instance().isDockerAvailable()) {
      throw HostPrerequisites.unmet("no Docker Engine answers; .ci/docker mvn verify starts one");
    }
    String base = requireNonNullElse(System.getenv("MIRRORCTL_BASE_IMAGE"), "");
    build(CHECKOUT, Path.of("packaging/container/Dockerfile"), NODE, base);
    build(TEST_CONTEXT, Path.of("Dockerfile"), NODE + "-zookeeper", NODE, "--target=zookeeper");
    build(TEST_CONTEXT, Path.of("Dockerfile"), NODE + "-nbdkit", NODE, "--target=nbdkit");
    return ImmutableMap.of(
        "MIRRORCTL_IMAGE", NODE,
        "ZOOKEEPER_IMAGE", NODE + "-zookeeper",
        "NBDKIT_IMAGE", NODE + "-nbdkit");
  }

  private static void build(Path context, Path file, String name, String base, Object... more) {
    List<Object> command = new ArrayList<>(List.of("docker", "build", "-f", file, "-t", name));
    if (!base.isEmpty()) {
      command.add("--build-arg=BASE=" + base);
    }
    command.addAll(List.of(more));
    command.add(".");
    Tool.of(command).directory(context).limit(Duration.ofMinutes(10)).run();
  }
}
