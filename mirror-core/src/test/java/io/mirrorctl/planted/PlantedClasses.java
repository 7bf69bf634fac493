package io.mirrorctl.planted;

import static com.google.common.base.Preconditions.checkState;

import com.google.common.base.Suppliers;
import com.google.common.reflect.Reflection;
import io.mirrorctl.tiers.Shard;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.io.StringWriter;
import java.io.UncheckedIOException;
import java.lang.reflect.Method;
import java.net.URI;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.BiFunction;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import javax.tools.FileObject;
import javax.tools.ForwardingJavaFileManager;
import javax.tools.JavaCompiler;
import javax.tools.JavaFileManager;
import javax.tools.JavaFileObject;
import javax.tools.SimpleJavaFileObject;
import javax.tools.ToolProvider;
import org.jspecify.annotations.Nullable;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.commons.support.ReflectionSupport;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.discovery.MethodSelector;
import org.junit.platform.launcher.core.LauncherConfig;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

/**
 * A class loader with its own copy of the product and the tests, in which a bug is planted.
 *
 * <p>Loading and compiling a complete copy takes longer than most tests, so the bugs share one copy
 * of the packages that they cannot affect. Ordinary tests never use that copy.
 */
public final class PlantedClasses extends ClassLoader {
  private static final String PRODUCT = "io.mirrorctl.";
  private static final String NAME = "planted";
  private static final Pattern LOADING_FAILURE =
      Pattern.compile("loader '" + NAME + "'|NoClassDefFoundError|ExceptionInInitializerError");

  /**
   * Each copy of the product keeps its Linux AIO context until the JVM exits. At the usual size, a
   * few dozen copies would use up the capacity of the whole host.
   */
  public static final PlantedBug SMALL_AIO_CONTEXT =
      PlantedBug.of(
          "a small AIO context",
          "core/block/AioEngine",
          "MAX_REQUESTS = 2048",
          "MAX_REQUESTS = 128");

  private static final Supplier<Map<String, byte[]>> SMALL_AIO_ENGINE =
      Suppliers.memoize(() -> {
        try {
          return compile(SMALL_AIO_CONTEXT);
        } catch (IOException e) {
          throw new UncheckedIOException(e);
        }
      });

  private static final JavaCompiler COMPILER = ToolProvider.getSystemJavaCompiler();

  /** All compilations share this, because a new one would index every jar again. */
  private static final JavaFileManager FILES = COMPILER.getStandardFileManager(null, null, null);

  private static final Supplier<PlantedClasses> SHARED =
      Suppliers.memoize(() -> new PlantedClasses(Map.of(), Set.of()));

  private final Map<String, byte[]> planted;
  private final Set<String> sharedPackages;

  private static final class Source extends SimpleJavaFileObject {
    private final String text;

    Source(String file, String text) {
      super(URI.create("memory:///" + file + ".java"), Kind.SOURCE);
      this.text = text;
    }

    @Override
    public CharSequence getCharContent(boolean ignoreEncodingErrors) {
      return text;
    }
  }

  private PlantedClasses(Map<String, byte[]> changed, Set<String> sharedPackages) {
    super(NAME, PlantedClasses.class.getClassLoader());
    this.sharedPackages = sharedPackages;
    planted = new HashMap<>(SMALL_AIO_ENGINE.get());
    planted.putAll(changed);
  }

  /** Returns a loader in which the class {@code entry} and all that it uses have the bug. */
  static ClassLoader plant(PlantedBug bug, String entry) throws IOException {
    Map<String, byte[]> changed = compile(bug);
    return new PlantedClasses(changed, ClassFiles.unaffectedPackages(entry, changed));
  }

  /** Returns an instance of the simulation that runs the faulty classes. */
  public static BiFunction<String, Long, String> simulation(
      PlantedBug bug, Class<? extends BiFunction<String, Long, String>> kind)
      throws IOException, ReflectiveOperationException {
    return instantiate(plant(bug, kind.getName()).loadClass(kind.getName()));
  }

  /** Returns an instance that has no bug, but any damage that bugs did to the shared copy. */
  static BiFunction<String, Long, String> control(
      Class<? extends BiFunction<String, Long, String>> kind) throws ReflectiveOperationException {
    return instantiate(SHARED.get().loadClass(kind.getName()));
  }

  private static BiFunction<String, Long, String> instantiate(Class<?> kind)
      throws ReflectiveOperationException {
    @SuppressWarnings("unchecked")
    var simulation = (BiFunction<String, Long, String>) kind.getDeclaredConstructor().newInstance();
    return simulation.andThen(PlantedClasses::checkGenuine);
  }

  /** Throws if a failure comes from class loading, and therefore detects no bug. */
  static @Nullable String checkGenuine(@Nullable String failure) {
    checkState(failure == null || !LOADING_FAILURE.matcher(failure).find(), "%s", failure);
    return failure;
  }

  private static String classOf(String test) {
    return PRODUCT + test.substring(0, test.indexOf('#'));
  }

  /** Selects {@code package.Class#method} among the classes of this loader. */
  static MethodSelector select(ClassLoader loader, String test) throws ClassNotFoundException {
    int hash = test.indexOf('#');
    Class<?> type = loader.loadClass(classOf(test));
    List<Method> methods =
        ReflectionSupport.findMethods(
            type,
            candidate -> candidate.getName().equals(test.substring(hash + 1)),
            HierarchyTraversalMode.TOP_DOWN);
    checkState(methods.size() == 1, "%s matches %s methods", test, methods.size());
    return DiscoverySelectors.selectMethod(type, methods.getFirst());
  }

  /**
   * Runs {@code package.Class#method} with the bug until an invocation fails with the symptom, and
   * returns what the invocations have thrown.
   */
  static List<String> failuresOf(PlantedBug bug, String test, String symptom)
      throws IOException, ClassNotFoundException {
    var request =
        LauncherDiscoveryRequestBuilder.request()
            .selectors(select(plant(bug, classOf(test)), test))
            .configurationParameter(Shard.REPETITIONS, Shard.EVERYTHING) // It may be a repetition.
            .configurationParameter(UntilDetected.SYMPTOM, symptom)
            .build();
    var results = new SummaryGeneratingListener();
    // The CPU time belongs to the test that plants the bug, so no listener may record it again.
    LauncherFactory.create(
            LauncherConfig.builder().enableTestExecutionListenerAutoRegistration(false).build())
        .execute(request, results);
    checkState(results.getSummary().getTestsStartedCount() > 0, "%s did not run", test);
    return results.getSummary().getFailures().stream()
        .map(failure -> checkGenuine(failure.getException().toString()))
        .toList();
  }

  private static synchronized Map<String, byte[]> compile(PlantedBug bug) throws IOException {
    Map<String, ByteArrayOutputStream> classes = new HashMap<>();
    var files =
        new ForwardingJavaFileManager<JavaFileManager>(FILES) {
          @Override
          public JavaFileObject getJavaFileForOutput(
              Location location, String name, JavaFileObject.Kind kind, FileObject sibling) {
            return new SimpleJavaFileObject(URI.create("memory:///" + name), kind) {
              @Override
              public OutputStream openOutputStream() {
                return classes.computeIfAbsent(name, _ -> new ByteArrayOutputStream());
              }
            };
          }
        };
    List<JavaFileObject> sources = new ArrayList<>();
    for (String file : bug.files()) {
      sources.add(new Source(file, bug.source(file)));
    }
    var messages = new StringWriter();
    boolean compiled =
        COMPILER
            .getTask(messages, files, null, List.of("-nowarn", "-proc:none"), null, sources)
            .call();
    checkState(compiled, "%s: %s", bug.name(), messages);
    Map<String, byte[]> result = new HashMap<>();
    classes.forEach((name, bytes) -> result.put(name, bytes.toByteArray()));
    return result;
  }

  @Override
  protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
    if (!name.startsWith(PRODUCT)) {
      return super.loadClass(name, resolve);
    }
    if (sharedPackages.contains(Reflection.getPackageName(name))) {
      return SHARED.get().loadClass(name);
    }
    synchronized (getClassLoadingLock(name)) {
      Class<?> loaded = findLoadedClass(name);
      return loaded != null ? loaded : define(name);
    }
  }

  private Class<?> define(String name) throws ClassNotFoundException {
    byte[] bytes =
        Optional.ofNullable(planted.get(name))
            .or(() -> ClassFiles.read(name))
            .orElseThrow(() -> new ClassNotFoundException(name));
    return defineClass(name, bytes, 0, bytes.length);
  }
}
