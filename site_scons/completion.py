"""Writes a program's completion for bash, zsh and fish from its help
(help_text.py). The first rule that applies gives the candidates:

    after --                     files
    after a flag with a value    its choices, files, or nothing
    a word that begins with -    the flags of the program and of the verb
    before a verb                the verbs
    before an action             the verb's actions
    otherwise                    files, if the verb takes one"""
import re
import shlex

from help_text import Flag, Help

BASH = r'''# bash completion for @NAME@. Made of @NAME@ --help by the build.
@FUNCTION@() {
    local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]}
    local verb='' action='' files='' typed
    local -a flags=(@FLAGS@)
    local -a actions=() offers=()
    local -A values=(@VALUES@)
    COMPREPLY=()
    for typed in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        if [[ $typed == -- ]]; then
            compopt -o default
            return
        elif [[ -n $verb ]]; then
            [[ " ${actions[*]} " != *" $typed "* ]] || action=$typed
            continue
        fi
        case $typed in
@CASES@
        esac
    done
    if [[ $before == -* && -n ${values[$before]+set} ]]; then
        read -ra offers <<<"${values[$before]#/}"
        [[ ${values[$before]} != / ]] || compopt -o default
    elif [[ $word == -* ]]; then
        offers=("${flags[@]}")
    elif [[ -z $verb ]]; then
        offers=(@VERBS@)
    elif [[ -z $action && ${#actions[@]} -gt 0 ]]; then
        offers=("${actions[@]}")
    elif [[ -n $files ]]; then
        compopt -o default
    fi
    mapfile -t COMPREPLY < <(compgen -W "${offers[*]}" -- "$word")
}
complete -F @FUNCTION@ @NAME@
'''

ZSH = r'''#compdef @NAME@
# Made of @NAME@ --help by the build.
local before=$words[CURRENT-1] verb action files typed
local -a flags=(@FLAGS@)
local -a verbs=(@VERBS@)
local -a actions
local -A values=(@VALUES@)
for typed in "${(@)words[2,CURRENT-1]}"; do
    if [[ $typed == -- ]]; then
        _files
        return
    elif [[ -n $verb ]]; then
        [[ " ${(j: :)${(@)actions%%:*}} " != *" $typed "* ]] || action=$typed
        continue
    fi
    case $typed in
@CASES@
    esac
done
if [[ $before == -* ]] && (( $+values[$before] )); then
    case $values[$before] in
    /) _files ;;
    '') _message value ;;
    *) compadd -- ${=values[$before]} ;;
    esac
elif [[ $PREFIX == -* ]]; then
    _describe flag flags
elif [[ -z $verb ]]; then
    _describe verb verbs
elif [[ -z $action ]] && (( $#actions )); then
    _describe action actions
elif [[ -n $files ]]; then
    _files
fi
'''

FISH = r'''# fish completion for @NAME@. Made of @NAME@ --help by the build.

# True if the line's verb is $verb; '' means none yet.
function _@FUNCTION@_in -a verb
    set -l typed (commandline -opc)
    contains -- -- $typed; and return 1
    for word in $typed[2..]
        if contains -- $word @VERBS@
            test $word = "$verb"
            return
        end
    end
    test -z "$verb"
end

complete -c @NAME@ -f
complete -c @NAME@ -n 'contains -- -- (commandline -opc)' -F
'''


def short(about: str) -> str:
    """The first sentence, without the default."""
    return re.split(r'\. |; |\.$', about)[0]


def filled(template: str, program: Help, **parts: str) -> str:
    parts.update(NAME=program.name,
                 FUNCTION='_' + program.name.replace('-', '_'))
    return re.sub(r'@([A-Z]+)@', lambda found: parts[found[1]], template)


def values_of(flags: dict[str, Flag]) -> str:
    """An associative array of bash and zsh. / stands for files."""
    return ' '.join('[%s]=%s' % (name, shlex.quote(
        '/' if flag.takes_file else ' '.join(flag.choices)))
        for name, flag in flags.items() if flag.takes_value)


def script(template: str, program: Help, described: bool) -> str:
    """For bash and zsh. Only zsh shows descriptions."""
    def listed(abouts: dict[str, str]) -> str:
        return ' '.join(shlex.quote('%s:%s' % (name, short(about)))
                        if described and about else name
                        for name, about in abouts.items())

    def flags(of: Help) -> str:
        return listed({name: flag.about for name, flag in of.flags.items()})

    cases = ['        %s) verb=$typed files=%s actions=(%s) flags+=(%s) '
             'values+=(%s) ;;' % (verb.name, '1' * verb.takes_files,
                                  listed(verb.actions), flags(verb),
                                  values_of(verb.flags))
             for verb in program.verbs]
    return filled(template, program, FLAGS=flags(program),
                  VALUES=values_of(program.flags), CASES='\n'.join(cases),
                  VERBS=listed({verb.name: verb.summary
                                for verb in program.verbs}))


def bash(program: Help) -> str:
    return script(BASH, program, described=False)


def zsh(program: Help) -> str:
    return script(ZSH, program, described=True)


def fish_quoted(text: str) -> str:
    return "'%s'" % re.sub(r"([\\'])", r'\\\1', text)


def fish_flag(name: str, flag: Flag) -> str:
    words = ['-l' if name.startswith('--') else '-s', name.lstrip('-')]
    if flag.takes_value:
        words.append('-rF' if flag.takes_file else '-x')
    if flag.choices:
        words += ['-a', fish_quoted(' '.join(flag.choices))]
    return ' '.join(words + ['-d', fish_quoted(short(flag.about))])


def fish(program: Help) -> str:
    def when(verb: str, more: str = '') -> str:
        return '-n ' + fish_quoted('__%s_in "%s"%s' % (
            program.name.replace('-', '_'), verb, more))

    def offer(condition: str, word: str, about: str) -> str:
        return '%s -a %s -d %s' % (condition, word, fish_quoted(short(about)))

    rules = [fish_flag(*flag) for flag in program.flags.items()]
    for verb in program.verbs:
        rules.append(offer(when(''), verb.name, verb.summary))
        rules += [when(verb.name) + ' ' + fish_flag(*flag)
                  for flag in verb.flags.items()]
        acted = '__fish_seen_subcommand_from ' + ' '.join(verb.actions)
        rules += [offer(when(verb.name, '; and not ' + acted), *action)
                  for action in verb.actions.items()]
        if verb.takes_files:
            rules.append(when(verb.name, '; and ' + acted if verb.actions
                              else '') + ' -F')
    return filled(FISH, program, VERBS=' '.join(
        verb.name for verb in program.verbs)) + ''.join(
            'complete -c %s %s\n' % (program.name, rule) for rule in rules)
