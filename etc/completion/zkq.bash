# bash completion for zkq(1), zkq-submit(1), zkq-web(1) and the daemons. The programs compute the
# candidates; see src/base/complete.h. This file does not need the package bash-completion, and never evaluates text.

# Appends the words of $1 to the caller's array _words, without quotes and with variables expanded. COMP_WORDS cannot be
# used, because bash also splits it at "=" and ":". Sets _quote to the quote that is still open, and _escape to a final
# backslash.
_zkq_split()
{
	local _text=$1 _char _word= _begun= _name

	_quote= _escape=
	while [[ $_text ]]; do
		_char=${_text:0:1} _text=${_text:1}
		case $_quote$_char in
		[[:space:]]) [[ $_begun ]] && _words+=("$_word"); _word= _begun=; continue ;;
		\\ | \"\\) [[ $_text ]] || _escape=\\; _word+=${_text:0:1} _text=${_text:1} ;;
		\' | \") _quote=$_char ;;
		\'\' | \"\") _quote= ;;
		\$ | \"\$)
			[[ $_text =~ ^\{?([A-Za-z_][A-Za-z0-9_]*)\}? ]] && _name=${BASH_REMATCH[1]} _char=${!_name-}
			_word+=$_char _text=${_text#"${BASH_REMATCH-}"} ;;
		*) _word+=$_char ;;
		esac
		_begun=1
	done
	_words+=("$_word")
}

# $2 is the text that bash replaces. Each reply is that text, followed by the quoted rest of a candidate.
_zkq()
{
	local _words=() _quote _escape _after _action _prefix _value _candidates=()

	COMPREPLY=()
	_zkq_split "${COMP_LINE:COMP_POINT}"
	_after=("${_words[@]}") _words=()
	_zkq_split "${COMP_LINE:0:COMP_POINT}"
	_words=("${_words[@]/#\~\//"$HOME/"}" "${_after[@]}")
	{
		IFS=$'\t' read -r _action _prefix
		while IFS=$'\t' read -r _value _; do _candidates+=("$_value"); done
	} < <("${_words[0]}" --complete=${#_after[@]} "${_words[@]:1}" 2> /dev/null < /dev/null)
	[[ ! $_quote && ${COMP_LINE:0:COMP_POINT} =~ [^\\][\<\>]\ *[^\ \'\"]*$ ]] && _action=files _candidates=()
	case $_action:$_prefix in
	files:* | commands:*/*) compopt -o default ;;
	directories:*) compopt -o dirnames ;;
	commands:*) mapfile -t _candidates < <(compgen -c -- "$_prefix") ;;
	variables:*) mapfile -t _candidates < <(compgen -e -- "$_prefix") ;;
	esac
	for _value in "${_candidates[@]}"; do
		[[ $_value == *[=:] ]] && compopt -o nospace
		_value=${_value:${#_prefix}}
		case $_quote in
		\') _value=${_value//\'/\'\\\'\'} ;;
		\") _value=${_value//\\/\\\\} _value=${_value//\"/\\\"} _value=${_value//\$/\\\$}
			_value=${_value//\`/\\\`} _value=${_value//\!/\"\\\!\"} ;;
		*) [[ $_value ]] && printf -v _value %q "$_value" ;;
		esac
		COMPREPLY+=("${2%"$_escape"}$_value")
	done
}

complete -F _zkq zkq zkq-submit zkq-web zkq-dispatcher zkq-store zkq-worker
