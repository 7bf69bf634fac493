package io.mirrorctl.architecture;

import com.tngtech.archunit.core.domain.JavaClasses;
import com.tngtech.archunit.core.importer.ClassFileImporter;
import com.tngtech.archunit.core.importer.Location;
import com.tngtech.archunit.lang.ArchRule;
import java.util.stream.Stream;

/**
 * A named dependency rule.
 *
 * @param name describes the rule in test reports
 * @param rule finds the classes that violate the rule
 */
public record Rule(String name, ArchRule rule) {

  /**
   * Returns every class of the modules (jars or class directories) that contain the given classes.
   */
  public static JavaClasses moduleOf(Class<?>... anyClasses) {
    return new ClassFileImporter()
        .importLocations(
            Stream.of(anyClasses)
                .map(any -> Location.of(any.getProtectionDomain().getCodeSource().getLocation()))
                .toList());
  }

  /** Throws an {@link AssertionError} that lists every violation. */
  public void check(JavaClasses classes) {
    // A package without classes satisfies every rule.
    rule.allowEmptyShould(true).check(classes);
  }

  @Override
  public String toString() {
    return name;
  }
}
